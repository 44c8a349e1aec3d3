"""Suspended disks with SCSI reservations, LVM and multipath. ``script/test-kernels`` runs these tests."""

from __future__ import annotations

import contextlib
import os
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from clussvc.plugin.types.base import suspension_obstacle_of
from clussvc.resources.types.disk.physical_disk import PhysicalDisk
from clussvc.system.storage import reserved_disks
from tests.adapters.consensus.devices.kernel_target import KernelTarget
from tests.adapters.resources.suspending import BUDGET_MS, needs_freezer
from tests.adapters.resources.types.disk.machine import Machine, machine, needs_loops
from tests.adapters.resources.types.disk.test_layers import (
    another_node,
    needs_mapper,
    needs_target,
    run,
    volumes_of,
)
from tests.adapters.resources.types.disk.test_suspension import (
    ONLINE,
    Group,
    add_partition,
    attached,
    blank,
    checksum,
    elsewhere,
    overwrite,
    uuid_of,
)

__all__ = ["machine"]
pytestmark = [needs_loops, needs_freezer, needs_mapper]
GROUP = f"held{os.getpid()}"
VOLUME = f"/dev/mapper/{GROUP}-data"


def mappings() -> set[str]:
    return {path.read_text().strip() for path in Path("/sys/block").glob("dm-*/dm/name")}


@contextlib.contextmanager
def volume_group(image: str, lvm: str) -> Iterator[None]:
    """Provide an active, empty logical volume. ``lvm`` is a result of ``volumes_of``."""
    with attached(image) as device:
        run("env", lvm, "vgcreate", GROUP, device)
        run("env", lvm, "lvcreate", "-y", "-Zn", "-Wn", "-L", "24M", "-n", "data", GROUP)
        try:
            yield
        finally:
            for name in mappings():
                if name.startswith(f"{GROUP}-"):
                    subprocess.run(["dmsetup", "remove", "--deferred", name], check=False)
            shutil.rmtree(f"/dev/{GROUP}", ignore_errors=True)  # There is no udev to remove the links.


def assert_discarded_without_a_write(group: Group, image: str, *, crash: bool) -> None:
    """Resume once. Then suspend, let another owner change the whole disk, and end the suspension."""
    group.suspend()
    frozen = checksum(image)
    group.resume()
    assert frozen != checksum(image)

    group.suspend()
    foreign = overwrite(image)
    if crash:
        group.kill_monitor()
        group.restart_monitor()
    else:
        group.terminate()
    assert foreign == checksum(image)


@pytest.mark.parametrize("crash", [False, True], ids=["terminated", "the monitor dies"])
def test_a_logical_volume_writes_nothing_unless_it_resumes(machine: Machine, crash: bool) -> None:
    before, image, lvm = mappings(), blank(machine, 40), volumes_of(machine.folder, "NODE1")
    with volume_group(image, lvm), another_node(machine, "one", lvm) as one:
        run("mkfs.ext4", "-q", VOLUME)
        group = Group(machine, f"{GROUP}/data", one, Signature=uuid_of(VOLUME))
        assert_discarded_without_a_write(group, image, crash=crash)
        assert before == mappings()
    machine.wait_gone(image)


def test_a_volume_that_was_given_away_or_has_a_snapshot(machine: Machine) -> None:
    """The first does not resume, and the second is not suspended."""
    image, lvm = blank(machine, 40), volumes_of(machine.folder, "NODE1")
    with volume_group(image, lvm), another_node(machine, "one", lvm) as one:
        run("mkfs.ext4", "-q", VOLUME)
        group = Group(machine, f"{GROUP}/data", one, Signature=uuid_of(VOLUME))
        group.suspend()
        settings = machine.folder / "lvm-NODE1" / "lvm.conf"
        mine = settings.read_text()
        settings.write_text(mine.replace('"NODE1"', '"NODE9"'))  # The volume group is now foreign to this node.
        assert "was given to 'NODE1' during the suspension" in one.resume(group.disk).detail
        group.terminate()
        settings.write_text(mine)

        assert ONLINE is (report := one.online(group.disk, epoch=3)).state, report
        run("modprobe", "dm_snapshot")
        run("env", lvm, "lvcreate", "--snapshot", "-L", "4M", "-n", "backup", f"{GROUP}/data")
        reason = f"the device mapper target snapshot-origin of {GROUP}-data may write to the disk by itself"
        assert reason == suspension_obstacle_of(PhysicalDisk, {"Disk": f"{GROUP}/data", "MountPoint": "/none"})
        assert reason in one.suspend(group.disk, budget_ms=BUDGET_MS).not_suspended["disk"]
        assert not os.path.exists(VOLUME)


@needs_target
def test_a_reserved_disk_resumes_only_with_its_reservation(machine: Machine) -> None:
    """The next owner has already released the disk again, so no reservation would reject a late write."""
    image = blank(machine, 17)
    with KernelTarget(Path(image)) as target:
        for node in (1, 2):
            add_partition(target.place(node), 16)
        here, there = target.place(1) + "1", elsewhere(machine, target.place(2) + "1")
        run("mkfs.ext4", "-q", here)
        group = Group(machine, here)
        group.suspend()
        group.resume()
        assert reserved_disks.is_reserved(target.place(1), reserved_disks.key_of("disk", "NODE1"))

        machine.run("sh", "-c", f"echo kept > {machine.point}/kept")
        group.suspend()
        with another_node(machine, "other/two") as second:
            assert ONLINE is (report := second.online(there, epoch=2)).state, report
            assert "kept\n" == machine.run("cat", f"{machine.folder}/elsewhere/kept")
        left = checksum(image)

        assert "was taken or cleared during the suspension" in group.driver.resume(group.disk).detail
        group.terminate()
        assert left == checksum(image)


@needs_target
def test_a_discard_leaves_the_reservation_of_the_next_owner(machine: Machine) -> None:
    image, key = machine.disk("xfs"), reserved_disks.key_of("disk", "NODE2")
    with KernelTarget(Path(image)) as target:
        group = Group(machine, target.place(1))
        group.suspend()
        assert reserved_disks.reserve(target.place(2), key)
        group.terminate()
        reserved_disks.confirm_reservation(target.place(2), key)


@needs_target
def test_a_multipath_device_is_suspended_with_xfs_only(machine: Machine) -> None:
    """Its table is not the cluster's to change."""
    image = machine.disk("xfs")
    run("modprobe", "--all", "dm_multipath", "dm_round_robin")
    with KernelTarget(Path(image)) as target:
        paths = f"{target.place(1)} 1 {target.place(2)} 1"
        table = f"0 {os.path.getsize(image) // 512} multipath 0 0 1 1 round-robin 0 2 1 {paths}"
        run("dmsetup", "create", "--verifyudev", "paths", "--table", table)
        try:
            values = {"Disk": "/dev/mapper/paths", "MountPoint": "/none", "FileSystem": "ext4"}
            assert "ext4 writes to" in suspension_obstacle_of(PhysicalDisk, values)
            assert_discarded_without_a_write(Group(machine, "/dev/mapper/paths"), image, crash=False)
            assert "multipath" in run("dmsetup", "table", "paths")
        finally:
            run("dmsetup", "remove", "--verifyudev", "paths")
