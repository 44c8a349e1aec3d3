"""The checks of a mirror's local disk, on loop devices, with the real drbdmeta."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

from clussvc.resources.types.mirror.backing_disk import (
    DiskRecord,
    file_system_uuid,
    has_grown,
    new_label,
    problem_with,
    read_label,
)
from clussvc.resources.types.mirror.rules import Trust
from clussvc.system.storage import drbd
from tests.loop_devices import ATTACH_LOOP

pytestmark = pytest.mark.root
MIRROR = "0a1b2c3d"
MINOR = 100_000 + os.getpid() % 900_000
"""A device number above all ports, which drbdmeta uses in the names of its files."""


@pytest.fixture
def disk(tmp_path):
    image = tmp_path / "image"
    image.touch()
    os.truncate(image, 40 << 20)
    made = subprocess.run([*ATTACH_LOOP, image], capture_output=True, text=True, check=False)
    if made.returncode:
        pytest.skip("needs loop devices")
    yield made.stdout.strip()
    subprocess.run(["losetup", "-d", made.stdout.strip()], check=True)
    (drbd.STATE_DIRECTORY / f"drbd-minor-{MINOR}.lkbd").unlink(missing_ok=True)
    for lock in Path("/run/lock").glob(f"drbd-*-{MINOR}"):
        lock.unlink()


def test_only_a_blank_unused_disk_of_sufficient_size_is_accepted(disk, tmp_path):
    assert "" == problem_with(disk, MIRROR, 39 << 20)
    assert "too small" in problem_with(disk, MIRROR, 40 << 20)
    assert "not a block device" in problem_with(str(tmp_path / "image"), MIRROR, 0)
    assert "cannot be read" in problem_with(f"{disk}-missing", MIRROR, 0)
    claim = os.open(disk, os.O_RDONLY | os.O_EXCL)
    assert "in use" in problem_with(disk, MIRROR, 0)
    os.close(claim)

    with open(disk, "r+b") as file:
        file.write(b"raw data")
    assert "holds data of an unknown kind" in problem_with(disk, MIRROR, 0)
    subprocess.run(["mkfs.ext4", "-q", disk], check=True)
    problem = problem_with(disk, MIRROR, 0)
    assert "holds data (ext4)" in problem

    subprocess.run(["sh", "-c", problem.rpartition(": ")[2]], check=True, capture_output=True)
    assert "" == problem_with(disk, MIRROR, 0)


@pytest.mark.skipif(not shutil.which("drbdmeta"), reason="needs drbd-utils")
@pytest.mark.parametrize("version", [8, 9])
def test_a_disk_belongs_to_the_mirror_in_its_label(disk, version):
    label = new_label(MIRROR)

    drbd.Metadata(disk=disk, minor=MINOR, version=version).create(label)

    assert label == read_label(disk)
    assert "" == problem_with(disk, MIRROR, 0)
    assert f"another DRBD mirror (id {MIRROR})" in problem_with(disk, "ffffffff", 0)


@pytest.mark.skipif(not shutil.which("drbdmeta"), reason="needs drbd-utils")
def test_metadata_are_moved_only_on_a_grown_disk_with_the_data_of_this_mirror(disk, tmp_path):
    subprocess.run(["mkfs.ext4", "-q", disk, "32M"], check=True)
    drbd.Metadata(disk=disk, minor=MINOR, version=8).create(new_label(MIRROR))
    signature = file_system_uuid(disk)
    assert not has_grown(disk, 40 << 20, MIRROR, signature)

    os.truncate(tmp_path / "image", 50 << 20)
    subprocess.run(["losetup", "--set-capacity", disk], check=True)

    assert has_grown(disk, 40 << 20, MIRROR, signature)
    assert not has_grown(disk, 40 << 20, "ffffffff", signature)
    assert not has_grown(disk, 40 << 20, MIRROR, "another")
    assert not has_grown(disk, 45 << 20, MIRROR, signature)


def test_the_record_distrusts_another_disk_and_a_failed_one(tmp_path):
    record = DiskRecord(MIRROR, tmp_path)
    record.note_in_sync(1)
    assert (Trust.TRUSTED, Trust.REPLACED) == (record.trust(1), record.trust(2))

    record.note_failure()
    assert (Trust.FAILED, Trust.REPLACED) == (record.trust(1), record.trust(2))

    record.note_in_sync(2)
    assert (Trust.REPLACED, Trust.TRUSTED) == (record.trust(1), record.trust(2))


def test_a_missing_module_or_program_is_named(monkeypatch, tmp_path):
    monkeypatch.setattr(drbd, "PROC_FILE", tmp_path / "drbd")
    monkeypatch.setenv("PATH", str(tmp_path))
    assert "install the package drbd" in drbd.missing_software()

    for name in drbd.PROGRAMS:
        (tmp_path / name).touch(0o700)
    assert "has no module drbd" in drbd.missing_software()


@pytest.mark.skipif(not shutil.which("drbdadm"), reason="needs drbd-utils")
@pytest.mark.parametrize(("version", "release"), [(8, "8.4.11"), (9, "9.2.0")])
@pytest.mark.parametrize("prefix", ["192.0.2.", "2001:db8::"])
def test_drbdadm_accepts_the_configuration(tmp_path, version, release, prefix):
    device = drbd.Device(port=7788, version=version, disk="/dev/sdb", address=f"{prefix}1", peer_address=f"{prefix}2")
    host, file = os.uname().nodename, tmp_path / "drbd.conf"
    file.write_text(
        device.config_text(host=host, secret="s" * 16, timeout_s=30, rate_mb=1, failure_file=tmp_path / "f")
    )

    done = subprocess.run(
        ["drbdadm", "-c", file, "dump", device.name],
        env={**os.environ, "DRBD_DRIVER_VERSION_OVERRIDE": release},
        capture_output=True,
        text=True,
        check=False,
    )

    assert 0 == done.returncode, done.stderr
    assert ("auto-promote" in done.stdout) == (version == 9)


@pytest.mark.skipif(not shutil.which("drbdmeta"), reason="needs drbd-utils")
def test_drbd_9_keeps_its_node_id_and_other_versions_are_refused(tmp_path):
    disk, dump = tmp_path / "disk", tmp_path / "dump"
    disk.write_bytes(bytes(8 << 20))
    metadata = drbd.Metadata(disk=str(disk), minor=7789, version=9)
    renumbered = drbd.Device(port=7789, version=9, disk=str(disk), address="10.0.1.9", peer_address="10.0.1.10")
    tool = ["drbdmeta", "--force", "-", "v09", disk, "internal"]
    subprocess.run([*tool, "create-md", "1"], check=True)
    assert renumbered._node_id == 1
    dump.write_text(subprocess.check_output([*tool, "dump-md"], text=True).replace("node-id -1", "node-id 0"))
    subprocess.run([*tool, "restore-md", dump], check=True)

    assert renumbered._node_id == 0
    metadata.check_version()
    with pytest.raises(drbd.ClusterError, match="install the module of DRBD 9"):
        drbd.Metadata(disk=str(disk), minor=7789, version=8).check_version()
    with pytest.raises(drbd.ClusterError, match="install the module of DRBD 9"):
        drbd.Metadata(disk=str(disk), minor=7789, version=8).create(1)
