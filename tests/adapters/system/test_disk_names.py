"""Tests of recognising one disk under several names, on a model of sysfs."""

import os
import stat
from pathlib import Path
from types import SimpleNamespace

import pytest

from clussvc.system.storage import volumes
from clussvc.system.storage.disk_names import DiskNames

DEVICES = {
    "sda": {"device/wwid": "naa.1"},
    "sdb": {"device/wwid": "naa.1"},
    "sda/sda1": {"partition": "1"},
    "sda/sda2": {"partition": "2"},
    "sdb/sdb1": {"partition": "1"},
    "dm-0": {"dm/uuid": "mpath-1", "slaves/sda": "sda", "slaves/sdb": "sdb"},
    "sdc": {},
    "sdd": {},
    "drbd0": {"slaves/sdd": "sdd"},
    "loop0": {"loop/backing_file": "/srv/image"},
}


@pytest.fixture
def names(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> DiskNames:
    numbers = {}
    (tmp_path / "sys/dev/block").mkdir(parents=True)
    for minor, (name, files) in enumerate(DEVICES.items()):
        directory = tmp_path / "sys/devices" / name
        directory.mkdir(parents=True)
        (tmp_path / f"sys/dev/block/8:{minor}").symlink_to(directory)
        numbers[f"/dev/{directory.name}"] = os.makedev(8, minor)
        for file, text in files.items():
            (directory / file).parent.mkdir(exist_ok=True)
            if file.startswith("slaves/"):
                (directory / file).symlink_to(tmp_path / "sys/devices" / text)
            else:
                (directory / file).write_text(text)
    (tmp_path / "dev/disk/by-path").mkdir(parents=True)
    (tmp_path / "dev/disk/by-path/ip-192.0.2.1:3260-iscsi-iqn.a:b-lun-1").symlink_to("/dev/sdc")
    real_stat = os.stat

    def stat_of(path, **options):
        if str(path) in numbers:
            return SimpleNamespace(st_mode=stat.S_IFBLK, st_rdev=numbers[str(path)])
        return real_stat(path, **options)

    monkeypatch.setattr(os, "stat", stat_of)
    monkeypatch.setattr(volumes, "disks_of", lambda group: {"/dev/sdc"} if group == "my-vg" else set())
    return DiskNames(tmp_path)


@pytest.mark.parametrize(
    ("one", "other", "overlap"),
    [
        ("/dev/sda", "/dev/sda1", True),
        ("/dev/sda", "/dev/sdb", True),
        ("/dev/sda1", "/dev/sdb1", True),
        ("/dev/dm-0", "/dev/sdb1", True),
        ("/dev/drbd0", "/dev/sdd", True),
        ("/dev/loop0", "/srv/./image", True),
        ("my-vg/data", "/dev/sdc", True),
        ("/dev/mapper/my--vg-data", "/dev/sdc", True),
        ("/dev/mapper/my--vg-data", "my-vg/data", True),
        ("iscsi://192.0.2.1/iqn.a:b/1", "/dev/sdc", True),
        ("iscsi://192.0.2.1/iqn.a:b/2", "/dev/sdc", False),
        ("/dev/sda1", "/dev/sda2", False),
        ("my-vg/data", "my-vg/logs", False),
        ("/dev/sdc", "/dev/sdd", False),
        ("/dev/missing", "/dev/absent", False),
    ],
)
def test_names_of_the_same_storage(names: DiskNames, one: str, other: str, overlap: bool) -> None:
    assert [other] * overlap == names.overlapping(one, [other])
    assert [one] * overlap == names.overlapping(other, [one])
