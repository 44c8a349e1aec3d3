"""Values of a Physical Disk that would make its next mount fail are found without mounting."""

from __future__ import annotations

import subprocess

import pytest

from clussvc.model.resources.config_check import split_remarks
from clussvc.model.resources.resource_type import complete_private
from clussvc.plugin.types.config_check import ConfigCheck, run_check
from clussvc.resources.types.disk.physical_disk import PhysicalDisk
from tests.adapters.resources.types.disk.machine import needs, needs_loops

pytestmark = needs_loops


@pytest.fixture(scope="module")
def disk(tmp_path_factory: pytest.TempPathFactory) -> str:
    needs("ext4")
    path = str(tmp_path_factory.mktemp("disk") / "disk")
    subprocess.run(["mkfs.ext4", "-q", path, "4M"], check=True, capture_output=True)
    return path


def problems(disk: str, *, online: bool = True, changed: tuple[str, ...] | None = None, **given: str) -> str:
    values = complete_private(PhysicalDisk.info, {"Disk": disk, "MountPoint": "/srv/d", **given})
    names = tuple(given) if changed is None else changed
    check = ConfigCheck(type="Physical Disk", name="D", values=values, changed=names, online=online)
    return " ".join(split_remarks(run_check(PhysicalDisk, check))[0])


@pytest.mark.parametrize(
    ("name", "value", "words"),
    [
        ("FileSystem", "etx4", "holds ext4, not etx4"),
        ("FileSystem", "xfs", "holds ext4, not xfs"),
        ("MountOptions", "nodev,noatiem", "ext4 does not accept the mount option 'noatiem'"),
        ("MountOptions", "data=orderd", "'data=orderd'"),
        ("Signature", "1234", "has the UUID"),
        ("Disk", "/dev/disk/by-id/mistyped", "does not exist"),
    ],
)
def test_a_typing_error_is_refused(disk: str, name: str, value: str, words: str) -> None:
    assert words in problems(disk, **{name: value})
    assert not problems(disk, changed=("SkipChkdsk",), **{name: value})


def test_validation_finds_stored_errors(disk: str) -> None:
    assert "not xfs" in problems(disk, online=False, changed=(), FileSystem="xfs")
    assert "noatiem" in problems(disk, online=False, changed=(), MountOptions="noatiem")


def test_valid_values_are_accepted(disk: str) -> None:
    options = 'defaults,noatime,nofail,_netdev,x-a.b=1,ro,data=ordered,commit=5,discard,acl,context="a:b:c0,c1"'
    assert not problems(disk, FileSystem="ext4", MountOptions=options)
    assert not problems(disk, online=False, FileSystem="xfs"), "it may still be formatted"


def test_the_name_of_the_file_system_is_checked_without_the_disk() -> None:
    assert "not a known file system" in problems("/dev/disk/by-id/later", online=False, FileSystem="etx4")
    assert not problems("/dev/disk/by-id/later", online=False, FileSystem="vfat")
