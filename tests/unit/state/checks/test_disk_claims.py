"""Disk conflicts between virtual machines."""

import pytest

from clussvc.state.updates import CreateGroup, CreateResource
from tests.unit.state.apply.test_resource_types import newest
from tests.unit.state.world import APP, DISK, SQL, WEB


@pytest.mark.parametrize(
    ("path", "group", "accepted"),
    [
        ("system.qcow2", WEB, True),
        ("system.qcow2", SQL, False),
        ("/srv/system.qcow2", WEB, False),
    ],
)
def test_a_relative_path_belongs_to_the_disk_of_its_group(path, group, accepted):
    def machine(resource, home):
        return CreateResource(
            resource=resource, name=resource, type="Virtual Machine", group=home, private={"Disks": (path,)}
        )

    world = newest().do(CreateGroup(group=WEB, name="WEB"), machine(DISK, SQL))
    assert (world.send(machine(APP, group)).refusal is None) == accepted
