"""All volumes of a volume group must be in one group."""

from dataclasses import replace

import pytest

from clussvc.resources.mistakes import mistakes_of
from tests.unit.groups.samples import cluster, group, resource


@pytest.mark.parametrize(
    ("second_group", "disks", "is_reported"),
    [
        ("B", ("vg/one", "vg/two"), True),
        ("A", ("vg/one", "vg/two"), False),
        ("B", ("vg/one", "other/two"), False),
        ("B", ("/one.img", "/two.img"), False),
    ],
)
def test_a_volume_group_in_two_groups_is_reported(second_group, disks, is_reported):
    first, second = (
        replace(resource(name, owner), type="Physical Disk", private={"Disk": disk})
        for name, owner, disk in zip(("one", "two"), ("A", second_group), disks, strict=True)
    )
    config = cluster(group("A", 1), group("B", 2), first, second)

    assert is_reported == any("volume group vg" in each.reason for each in mistakes_of(config, first, ["Disk"]))
