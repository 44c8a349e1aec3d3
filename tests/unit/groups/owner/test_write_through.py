"""Every type that mounts a disk gets ``dirsync`` for the shares that write through."""

from dataclasses import replace

import pytest

from clussvc.groups.owner.failure_queue import FailureQueue
from clussvc.groups.owner.owned_groups import OwnedGroups
from clussvc.model.resources.resource_type import RegisteredType
from clussvc.resources.types.disk.physical_disk import PhysicalDisk
from clussvc.resources.types.mirror.mirrored_disk import MirroredDisk
from clussvc.resources.types.mirror.values import DISK_TYPES
from clussvc.resources.types.shares.file_share import FileShare
from tests.unit.groups.samples import N1, cluster, group, resource

TYPES = {
    kind.info.name.casefold(): RegisteredType(declaration=kind.info) for kind in (PhysicalDisk, MirroredDisk, FileShare)
}


@pytest.mark.parametrize("disk_type", sorted(DISK_TYPES))
@pytest.mark.parametrize(
    ("disk", "share", "expected"),
    [
        ({}, {}, "dirsync"),
        ({"MountOptions": "noatime"}, {"WriteThrough": 1}, "noatime,dirsync"),
        ({"MountOptions": "dirsync"}, {}, "dirsync"),
        ({}, {"WriteThrough": 0}, ""),
    ],
)
def test_only_the_disks_of_write_through_shares_get_dirsync(disk_type, disk, share, expected):
    config = cluster(
        group("FILES", 1),
        replace(resource("disk", "FILES"), type=disk_type, private=disk),
        replace(resource("other", "FILES"), type=disk_type, private={}),
        resource("server", "FILES", depends_on=("disk",)),
        replace(resource("share", "FILES", depends_on=("server",)), type="File Share", private=share),
    )
    groups = OwnedGroups(N1, FailureQueue())
    groups.update_config(replace(config, types=TYPES))

    assert [expected, ""] == [groups.spec(name).private["MountOptions"] for name in ("disk", "other")]
