"""Tests of which file systems enforce the lock of an image file against a paused machine."""

from pathlib import Path

import pytest

from clussvc.system.storage.lock_protection import enforces_locks, lock_protects
from clussvc.system.storage.mounts import mounts


@pytest.mark.parametrize(
    ("kind", "options", "recovers", "enforced"),
    [
        ("ext4", "rw", True, True),
        ("nfs4", "rw,vers=4.2,local_lock=none", False, True),
        ("nfs4", "rw,vers=4.2,local_lock=none", True, False),
        ("nfs4", "rw,vers=4.2,local_lock=flock", False, False),
        ("nfs", "rw,vers=3", False, False),
        ("gfs2", "rw,localflocks", False, False),
        ("cifs", "rw", False, False),
        ("virtiofs", "rw", False, False),
    ],
)
def test_file_systems(kind: str, options: str, recovers: bool, enforced: bool) -> None:
    (mount,) = mounts(f"30 1 0:40 / /srv rw - {kind} source {options}\n")

    assert enforced == enforces_locks(mount, recovers_lost_locks=recovers)


@pytest.mark.parametrize("path", ["/dev/null", "/dev/missing", "/dev/disk/by-id/missing", "/missing/image", "/"])
def test_only_files_have_locks(path: str) -> None:
    assert not lock_protects(path)


def test_an_image_is_judged_before_it_exists(tmp_path: Path) -> None:
    assert lock_protects(str(tmp_path / "image"))
