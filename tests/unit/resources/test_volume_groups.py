"""All volumes of a volume group must be in one group."""

from dataclasses import replace

import pytest

from tests.unit.groups.samples import cluster, group, resource
from tests.unit.state.hooks.samples import verdicts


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

    assert is_reported == any("volume group vg" in each.text for each in verdicts(config, first))


@pytest.mark.parametrize(
    ("disks", "outcome"),
    [
        (("my-vg/one", "my-vg/two"), "refusal"),
        (("my-vg/one", "/dev/my-vg/two"), "refusal"),
        (("/dev/my-vg/one", "/dev/my-vg/two"), "warning"),
        (("my-vg/one", "/dev/mapper/my--vg-t--wo"), "warning"),
        (("/dev/my-vg/one", "/dev/disk/by-id/dm-name-my--vg-two"), "warning"),
        (("my/one", "/dev/mapper/my--vg-two"), None),
        (("/dev/my-vg/one", "/dev/other/two"), None),
        # Neither of these takes over a volume group or reserves its disks.
        (("/dev/mapper/my--vg-one", "/dev/mapper/my--vg-two"), None),
        (("/dev/md/one", "/dev/md/two"), None),
        (("/dev/disk/by-id/one", "/dev/disk/by-id/two"), None),
        (("/srv/one.img", "/srv/two.img"), None),
    ],
)
def test_other_spellings_are_reported_for_both_disks(disks, outcome):
    """A path that might belong to another kind of device is never refused."""
    both = [
        replace(resource(name, name), type="Physical Disk", private={"Disk": disk}, persistent_state=True)
        for name, disk in zip("AB", disks, strict=True)
    ]
    config = cluster(group("A", 1), group("B", 2), *both)

    for disk in both:
        found = verdicts(config, disk)
        assert ([outcome] if outcome else []) == [each.kind for each in found]
        assert all("volume group my-vg too" in each.text for each in found)
