"""Suspended disks: not a byte reaches the disk until a resume, however the suspension ends.

Every file system that is frozen here was made by the test, and is thawed when the test ends.
"""

from __future__ import annotations

import contextlib
import ctypes
import errno
import fcntl
import hashlib
import os
import signal
import struct
import sys
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from clussvc.model.monitor_messages import MonitorDied, ResourceSpec, TerminateResource
from clussvc.model.states import ResourceState
from clussvc.plugin.types.base import suspension_obstacle_of
from clussvc.resources.types.disk.physical_disk import PhysicalDisk
from tests.adapters.resources.conftest import WAIT_S, spec, wait_until
from tests.adapters.resources.suspending import BUDGET_MS, needs_freezer, suspendable
from tests.adapters.resources.types.disk.machine import MAKERS, Machine, machine, needs, needs_loops
from tests.adapters.resources.types.disk.test_layers import another_node, run
from tests.loop_devices import ATTACH_LOOP

__all__ = ["machine"]
pytestmark = [needs_loops, needs_freezer]
ONLINE, FAILED, OFFLINE = ResourceState.ONLINE, ResourceState.FAILED, ResourceState.OFFLINE
BLKPG = 0x1269
PARTITION_AT = 1 << 20
ZEROS = bytes(1 << 16)

# It keeps a deleted file open, so it cannot exit while the file system is frozen.
WRITER = """
import os, sys, time
gone = open(sys.argv[1] + "/gone", "w")
os.unlink(gone.name)
with open(sys.argv[1] + "/count", "ab", 0) as count:
    while True:
        count.write(b".")
        time.sleep(0.01)
"""


def used_blocks(image: str) -> Iterator[tuple[int, bytes]]:
    """Yield the offset and the contents of each 64 KiB of a sparse file that is not all zeros."""
    with open(image, "rb", 0) as file:
        at = 0
        while True:
            try:
                at = file.seek(at, os.SEEK_DATA) // len(ZEROS) * len(ZEROS)
            except OSError as error:
                if error.errno == errno.ENXIO:
                    return
                raise
            if (block := os.pread(file.fileno(), len(ZEROS), at)) != ZEROS:
                yield at, block
            at += len(ZEROS)


def checksum(image: str) -> str:
    return hashlib.sha256(b"".join(b"%d:%b" % each for each in used_blocks(image))).hexdigest()


def overwrite(image: str) -> str:
    """Change all used blocks as a next owner might, so that even a write of old contents shows. Return the checksum."""
    with open(image, "r+b", 0) as file:
        for at, block in list(used_blocks(image)):
            os.pwrite(file.fileno(), b"\xa5" * len(block), at)
        os.fsync(file.fileno())
    return checksum(image)


def uuid_of(disk: str) -> str:
    """Return the Signature of a device. Without one, online would wait for the cluster to store it."""
    return run("blkid", "-p", "-s", "UUID", "-o", "value", disk).strip() if disk.startswith("/dev/") else ""


class Group:
    """A disk, and a program that keeps writing to it."""

    def __init__(self, machine: Machine, disk: str, driver=None, node_name: str = "NODE1", **values: str) -> None:
        self.machine, self.driver = machine, driver or machine.driver
        values = {"Signature": uuid_of(disk), **values}
        self.disk = suspendable(replace(machine.spec(disk, **values), node_name=node_name))
        (program := machine.folder / "writer.py").write_text(WRITER)
        command = f"{sys.executable} -SI {program} {machine.point}"
        self.writer = suspendable(spec("writer", "Generic Application", CommandLine=command))
        self._count = Path(f"/proc/{machine.holder.pid}/root{machine.point}/count")
        for resource in (self.disk, self.writer):
            assert ONLINE is (report := self.driver.online(resource)).state, report
        self.wait_writing()

    def wait_writing(self) -> None:
        wait_until(self._count.exists, "the program has started", limit_s=WAIT_S)
        before = self._count.stat().st_size
        wait_until(lambda: self._count.stat().st_size > before, "the program writes", limit_s=WAIT_S)

    def suspend(self) -> None:
        done = self.driver.suspend(self.disk, self.writer, budget_ms=BUDGET_MS)
        assert {"disk", "writer"} == set(done.suspended), done

    def resume(self) -> None:
        for resource in (self.disk, self.writer):
            assert ONLINE is (report := self.driver.resume(resource)).state, report
        self.wait_writing()
        self.machine.run("sync", f"{self.machine.point}/count")

    def terminate(self, epoch: int = 2) -> None:
        """Terminate the dependent first, as the service does."""
        for resource in (self.writer, self.disk):
            self.driver.send(TerminateResource(resource=resource.resource, epoch=epoch))
            assert "" == self.driver.wait_state(resource, OFFLINE, FAILED).detail
        assert not self.machine.mounted()

    def kill_monitor(self) -> None:
        os.kill(self.driver.host.pid, signal.SIGKILL)
        self.driver.wait(MonitorDied)

    def restart_monitor(self) -> None:
        self.driver.start()
        wait_until(lambda: not list((self.driver.directory / "state").iterdir()), "all is undone", limit_s=WAIT_S)
        assert not self.machine.mounted()


@pytest.fixture(autouse=True)
def _nothing_stays_frozen(machine: Machine) -> Iterator[None]:
    """Thaw the test's own mount if the test has failed. A frozen file system would outlive the namespace."""
    yield
    if machine.mounted():
        machine.driver.host.stop(15_000)
    if machine.mounted():
        machine.run("fsfreeze", "--unfreeze", str(machine.point), check=False)


@contextlib.contextmanager
def attached(image: str, *options: str) -> Iterator[str]:
    device = run(*ATTACH_LOOP, "--direct-io=off", *options, image).strip()
    try:
        yield device
    finally:
        run("losetup", "--detach", device)


def blank(machine: Machine, size_mb: int) -> str:
    with (path := machine.folder / "disk").open("wb") as file:
        file.truncate(size_mb << 20)
    return str(path)


def add_partition(disk, size_mb):
    """Give the kernel a partition 1 without writing a partition table. Debian 13 has no addpart(8)."""
    partition = ctypes.create_string_buffer(struct.pack("qqi132x", PARTITION_AT, size_mb << 20, 1))
    with open(disk, "rb") as device:
        fcntl.ioctl(device, BLKPG, struct.pack("iiiP", 1, 0, len(partition), ctypes.addressof(partition)))


@contextlib.contextmanager
def storage(machine: Machine, kind: str, shape: str) -> Iterator[tuple[str, str]]:
    """Yield the value of Disk, and the file that holds its data."""
    needs(kind)
    maker, size_mb = MAKERS[kind]
    image = blank(machine, size_mb + 1) if shape == "partition" else machine.disk(kind)
    with contextlib.ExitStack() as stack:
        disk = image if shape == "file" else stack.enter_context(attached(image, "--partscan"))
        if shape == "partition":
            add_partition(disk, size_mb)
            disk += "p1"
            run(*maker, disk)
        yield disk, image


@pytest.mark.parametrize(
    ("kind", "shape", "end"),
    [
        ("ext4", "file", "terminated"),
        ("ext4", "file", "the monitor dies"),
        ("ext4", "partition", "terminated"),
        ("ext4", "partition", "the monitor dies"),
        ("xfs", "disk", "terminated"),
        ("xfs", "disk", "the monitor dies"),
    ],
)
def test_nothing_is_written_unless_the_disk_resumes(machine: Machine, kind: str, shape: str, end: str) -> None:
    with storage(machine, kind, shape) as (disk, image):
        size = run("blockdev", "--getsize64", disk) if shape == "partition" else ""
        group = Group(machine, disk)
        group.suspend()
        frozen = checksum(image)
        group.resume()
        assert frozen != checksum(image)

        group.suspend()
        foreign = overwrite(image)
        if end == "terminated":
            group.terminate()
        else:
            group.kill_monitor()
            group.restart_monitor()

        assert foreign == checksum(image)
        assert not size or size == run("blockdev", "--getsize64", disk)
    machine.wait_gone(image)


def elsewhere(machine: Machine, disk: str) -> ResourceSpec:
    return replace(machine.spec(disk, MountPoint=str(machine.folder / "elsewhere")), node_name="NODE2")


def test_the_next_owner_gets_the_image_and_the_former_cannot_resume(machine: Machine) -> None:
    """What was written before the suspension is there, although it was never synced."""
    image = machine.disk()
    group, there = Group(machine, image), elsewhere(machine, image)
    machine.run("sh", "-c", f"echo kept > {machine.point}/kept")
    group.suspend()
    with another_node(machine, "other/two") as second:
        assert ONLINE is (report := second.online(there, epoch=2)).state, report
        assert "kept\n" == machine.run("cat", f"{machine.folder}/elsewhere/kept")
    left = checksum(image)

    assert "was changed by another machine" in group.driver.resume(group.disk).detail
    group.terminate()

    assert left == checksum(image)
    machine.wait_gone(image)


def test_a_locked_image_is_not_resumed_and_a_resumed_one_is_locked(machine: Machine) -> None:
    image = machine.disk()
    group = Group(machine, image)
    with open(image, "r+b") as other:
        group.suspend()
        group.resume()
        with pytest.raises(BlockingIOError):
            fcntl.flock(other, fcntl.LOCK_EX | fcntl.LOCK_NB)

        group.suspend()
        fcntl.flock(other, fcntl.LOCK_EX | fcntl.LOCK_NB)
        assert "is locked by another node" in group.driver.resume(group.disk, epoch=3).detail
    group.terminate(epoch=3)


def test_a_frozen_file_system_without_a_mount_is_discarded(machine: Machine) -> None:
    """It survives an unmount by the administrator, and would keep its device for ever."""
    image = machine.disk()
    group = Group(machine, image)
    group.suspend()
    foreign = overwrite(image)
    group.kill_monitor()
    machine.run("umount", "--lazy", str(machine.point))

    group.restart_monitor()

    assert foreign == checksum(image)
    machine.wait_gone(image)


def test_a_disk_that_cannot_be_frozen_is_terminated(machine: Machine) -> None:
    """Here a backup program has frozen it already."""
    image = machine.disk()
    disk = suspendable(machine.spec(image))
    assert ONLINE is machine.driver.online(disk).state
    machine.run("fsfreeze", "--freeze", str(machine.point))

    done = machine.driver.suspend(disk, budget_ms=BUDGET_MS)

    assert ((), ()) == (done.suspended, done.left)
    assert "cannot be frozen" in str(done.not_suspended)
    machine.wait_gone(image)


def test_obstacles_are_named(machine: Machine) -> None:
    def obstacle(disk: str, **values: str) -> str:
        return suspension_obstacle_of(PhysicalDisk, {"Disk": disk, "MountPoint": str(machine.point), **values})

    with attached(image := machine.disk()) as device:
        assert "" == obstacle(image, FileSystem="ext4") == obstacle(device, FileSystem="xfs")
        assert "ext4 writes to" in obstacle(device, FileSystem="ext4")
        assert "btrfs cannot be stopped without writing" in obstacle(image, FileSystem="btrfs")
        assert "LUKS" in obstacle(image, Passphrase="open sesame")
        assert "" == obstacle("group/volume")
        disk = suspendable(machine.spec(device, Signature=uuid_of(device)))
        assert ONLINE is machine.driver.online(disk).state
        assert "ext4 writes to" in str(machine.driver.suspend(disk, budget_ms=BUDGET_MS).not_suspended)
