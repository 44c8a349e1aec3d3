"""Disk conflicts between virtual machines."""

import pytest

from clussvc.global_update.updates import CreateGroup, CreateResource, SetLevel
from tests.unit.global_update.apply.test_resource_types import newest
from tests.unit.global_update.world import APP, DISK, SQL, WEB


@pytest.mark.parametrize(
    ("level", "path", "group", "accepted"),
    [
        (2, "system.qcow2", WEB, True),
        (2, "system.qcow2", SQL, False),
        (2, "/srv/system.qcow2", WEB, False),
        (1, "system.qcow2", WEB, False),
    ],
)
def test_a_relative_path_belongs_to_the_disk_of_its_group(level, path, group, accepted):
    def machine(resource, home):
        return CreateResource(
            resource=resource, name=resource, type="Virtual Machine", group=home, private={"Disks": (path,)}
        )

    world = newest().do(*[SetLevel(level=2)] * (level - 1), CreateGroup(group=WEB, name="WEB"), machine(DISK, SQL))
    assert (world.send(machine(APP, group)).refusal is None) == accepted
