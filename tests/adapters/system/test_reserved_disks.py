"""Persistent reservations of data disks, against a simulation of the kernel's replies."""

from __future__ import annotations

from pathlib import Path

import pytest

from clussvc.diagnostics.validate.machines import reservation_findings
from clussvc.model.errors import ClusterError
from clussvc.system.storage.reservations import Reservations
from clussvc.system.storage.reserved_disks import confirm, holds, key_of, reports_reservations, take_over, whole_disk
from clussvc.system.storage.volumes import split_name
from tests.adapters.consensus.devices.fake_disks import KernelDisk

MINE, OTHER_NODE, STRANGER = key_of("disk", "NODE1"), key_of("disk", "NODE2"), key_of("another", "NODE2")


def seen_by(disk: KernelDisk, machine: int) -> Reservations:
    return Reservations(-1, "disk", lambda error: ClusterError("no-disk", str(error)), disk.ioctl_of(machine))


@pytest.mark.parametrize("kind", ["scsi", "linux", "nvme"])
def test_the_next_node_preempts_the_previous_one(tmp_path: Path, kind: str) -> None:
    """The previous node never released the disk, and can see that it has lost it."""
    disk = KernelDisk(tmp_path / "disk", kind)
    first, second = seen_by(disk, 1), seen_by(disk, 2)
    assert take_over(first, "disk", MINE)
    assert disk.state.may_write(1) and not disk.state.may_write(2)
    assert take_over(first, "disk", MINE), "again, after a restart of the monitor"

    assert take_over(second, "disk", OTHER_NODE)

    assert disk.state.may_write(2) and not disk.state.may_write(1)
    assert holds(second, OTHER_NODE) and not holds(first, MINE)


@pytest.mark.parametrize("kind", ["scsi", "linux", "nvme"])
def test_a_foreign_reservation_is_left_alone(tmp_path: Path, kind: str) -> None:
    """Its holder may be another cluster or another resource of this one."""
    disk = KernelDisk(tmp_path / "disk", kind)
    take_over(seen_by(disk, 2), "disk", STRANGER)

    with pytest.raises(ClusterError, match=f"reserved by another cluster or program .key {STRANGER:#x}."):
        take_over(seen_by(disk, 1), "disk", MINE)

    assert disk.state.may_write(2) and not disk.state.may_write(1)


@pytest.mark.parametrize("kind", ["scsi", "linux", "nvme"])
@pytest.mark.parametrize("tells_registrants", [True, False])
def test_a_reservation_is_not_confirmed_after_another_owner(tmp_path: Path, kind: str, tells_registrants: bool) -> None:
    """That also holds when the other owner has released the disk again."""
    disk = KernelDisk(tmp_path / "disk", kind)
    first, second = seen_by(disk, 1), seen_by(disk, 2)
    take_over(first, "disk", MINE)
    disk.tells_registrants = tells_registrants
    confirm(first, "disk", MINE)

    disk.tells_registrants = True
    take_over(second, "disk", OTHER_NODE)
    disk.tells_registrants = tells_registrants
    with pytest.raises(ClusterError):
        confirm(first, "disk", MINE)
    assert disk.state.may_write(2) and not disk.state.may_write(1)

    second.release(OTHER_NODE)
    second.unregister(OTHER_NODE)
    with pytest.raises(ClusterError):
        confirm(first, "disk", MINE)


def test_the_previous_node_may_unregister_during_the_takeover(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """It does when it discards a suspension."""
    disk = KernelDisk(tmp_path / "disk", "scsi")
    first, second = seen_by(disk, 1), seen_by(disk, 2)
    take_over(first, "disk", MINE)
    register = second.register

    def register_late(key: int) -> None:
        first.release(MINE)
        first.unregister(MINE)
        register(key)

    monkeypatch.setattr(second, "register", register_late)

    assert take_over(second, "disk", OTHER_NODE)
    assert holds(second, OTHER_NODE)


def test_a_shared_disk_is_not_reserved(tmp_path: Path) -> None:
    """This applies to one of several partitions, and to a multipath device."""
    number = Path("/dev/null").stat().st_rdev
    name = f"{number >> 8}:{number & 0xFF}"
    sdx, found = tmp_path / "devices/sdx", tmp_path / "dev/block" / name
    (sdx / "sdx1").mkdir(parents=True)
    (sdx / "sdx1/partition").write_text("1")
    found.parent.mkdir(parents=True)
    found.symlink_to(sdx / "sdx1")
    assert whole_disk("/dev/null", tmp_path) == "/dev/sdx"

    (sdx / "sdx2").mkdir()
    (sdx / "sdx2/partition").write_text("2")
    assert whole_disk("/dev/null", tmp_path) == ""

    found.unlink()
    (tmp_path / "devices/dm-3/dm").mkdir(parents=True)
    found.symlink_to(tmp_path / "devices/dm-3")
    assert whole_disk("/dev/null", tmp_path) == ""


@pytest.mark.parametrize(
    ("disk", "names"),
    [("vg/data", ("vg", "data")), ("/dev/vg/data", ("vg", "data")), ("/dev/disk/by-id/x", None), ("/dev/sdb", None),
     ("/dev/mapper/x", None), ("/srv/file", None), ("/tmp", None)],
)  # fmt: skip
def test_lvm_volumes_are_recognised_by_name(disk: str, names: object) -> None:
    assert names == split_name(disk)


def test_validation_names_the_nodes_that_see_no_reservations(tmp_path):
    seen = {"A": {"/dev/a": True, "/dev/b": True}, "B": {"/dev/a": True, "/dev/b": False}}
    seen["C"] = {str(each): reports_reservations(str(each)) for each in (tmp_path, tmp_path / "none")}
    good, bad = reservation_findings({node: {"disks": disks} for node, disks in seen.items()})
    assert (good.level, bad.level) == (
        "pass",
        "warning",
    ) and "/dev/b offers no persistent reservations to B" in bad.sentence
