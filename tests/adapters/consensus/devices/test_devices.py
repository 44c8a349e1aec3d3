"""Tests specific to each kind of quorum device. The common ones are in ``test_contract.py``."""

from __future__ import annotations

import ctypes
import errno
import os
import shutil
import signal
import struct
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from clussvc.consensus.devices import iscsi, shared_file
from clussvc.consensus.devices.block_device import BlockDevice
from clussvc.consensus.devices.discovery import ContainingFileSystem
from clussvc.consensus.devices.factory import open_device
from clussvc.consensus.devices.iscsi import session_number
from clussvc.consensus.devices.shared_file import create_file
from clussvc.consensus.disk.device_worker import DeviceWorker
from clussvc.model.errors import ClusterError
from clussvc.model.ports.devices import QuorumDevice
from clussvc.model.quorum import Quorum, QuorumKind
from clussvc.quorum.disk.layout import Superblock, encode_superblock
from clussvc.quorum.disk.messages import DiskFailed, DiskRequest, Preempt, Read, Register, Reserve, Write
from clussvc.system.storage.protocols.scsi_generic import SG_IO, ScsiCommand
from clussvc.system.storage.reservations import (
    CLEAR,
    NVME_ID,
    NVME_IO,
    PREEMPT,
    PREEMPT_ABORT,
    REGISTER,
    RELEASE,
    RESERVE,
    NvmeCommand,
)
from tests.adapters.consensus.devices.device_fixtures import (
    SIZE_BYTES,
    Open,
    detach,
    initiator,
    loop,
    loop_over,
    machines,
    needs_target,
    sector,
    target,
)
from tests.adapters.consensus.devices.fake_disks import KernelDisk
from tests.adapters.consensus.devices.fake_iscsi_target import NAME, POWER_ON, FakeIscsiTarget, Quirks
from tests.adapters.consensus.devices.tgt_target import TgtTarget
from tests.lab.iscsi_target import has_libiscsi

__all__ = ["loop", "machines", "target"]


# --- unreachable targets ----------------------------------------------------------------------------------------------


@needs_target
@pytest.mark.parametrize("way", ["gone", "hangs"])
def test_an_unresponsive_target_is_reported_as_lost(target: TgtTarget, machines: Open, way: str) -> None:
    """The call returns within its timeout, and a new session works as soon as the target does."""
    device = machines(1)
    device.write(1, sector("before"))
    if way == "gone":
        target.stop()
    else:
        target.freeze(signal.SIGSTOP)
    for call in (lambda: device.read(1, 1), lambda: machines(2)):
        with pytest.raises(ClusterError) as caught:
            call()
        assert caught.value.code == "device-lost", caught.value
    if way == "gone":
        target.start()
    else:
        target.freeze(signal.SIGCONT)
    assert machines(1).read(1, 1) == sector("before")


# --- quirks of iSCSI targets ------------------------------------------------------------------------------------------


@pytest.fixture
def odd(request: pytest.FixtureRequest) -> Iterator[FakeIscsiTarget]:
    """A target with the quirks for which the test is parametrized."""
    if not has_libiscsi():
        pytest.skip("needs libiscsi (Debian and Ubuntu: libiscsi7)")
    made = FakeIscsiTarget(Quirks(**getattr(request, "param", {})), size_bytes=SIZE_BYTES)
    yield made
    made.close()


def connect(odd: FakeIscsiTarget, machine: int = 1) -> Any:
    return open_device(odd.url, initiator=initiator(machine), timeout_ms=5_000)


@pytest.mark.parametrize(
    ("odd", "forces", "flush"),
    [
        pytest.param({}, True, None, id="forces-writes"),
        pytest.param({"told_fua": None}, True, None, id="tells-nothing-and-forces"),
        pytest.param({"told_fua": False, "obeys_fua": False}, False, 0x91, id="cannot-force"),
        pytest.param({"told_fua": True, "obeys_fua": False}, False, 0x91, id="says-it-forces-and-refuses"),
        pytest.param({"told_fua": None, "obeys_fua": False}, False, 0x91, id="tells-nothing-and-refuses"),
        pytest.param({"told_fua": False, "obeys_fua": False, "flushes": (0x35,)}, False, 0x35, id="flushes-as-of-old"),
        pytest.param(
            {"told_fua": False, "obeys_fua": False, "write_back": False, "flushes": ()}, False, None, id="no-cache"
        ),
    ],
    indirect=["odd"],
)
def test_writes_survive_a_power_loss(odd: FakeIscsiTarget, forces: bool, flush: int | None) -> None:
    """Exactly one durability mechanism that the target supports is used."""
    device = connect(odd)
    device.write(3, sector("first"))
    del odd.opcodes[:]
    device.write(4, sector("second"))
    assert odd.opcodes == [0x8A] + [flush] * (flush is not None)
    odd.lose_power()
    assert device.read(3, 2) == sector("first") + sector("second")
    assert device.forces_writes is forces
    device.close()


@pytest.mark.parametrize(
    "odd",
    [{"told_fua": False, "obeys_fua": False, "flushes": ()}, {"told_fua": None, "obeys_fua": False, "flushes": ()}],
    indirect=True,
)
def test_a_target_that_may_lose_writes_is_unsuitable(odd: FakeIscsiTarget) -> None:
    """Nothing is written to it."""
    device = connect(odd)
    with pytest.raises(ClusterError) as caught:
        device.write(3, sector("x"))
    assert (caught.value.code, "write cache" in caught.value.message) == ("device-unsuitable", True)
    assert not odd.cache and not any(odd.medium)
    device.close()


def test_commands_are_retried_after_unit_attentions_and_busy_replies(odd: FakeIscsiTarget) -> None:
    """Several may be pending, for example after a power cycle or another initiator's registration."""
    device = connect(odd)
    odd.quirks.senses += [POWER_ON, (6, 0x2A03), (6, 0x2A01), (6, 0x3F0E), (2, 0x0401), (0xB, 0x4700)]
    device.write(3, sector("x"))
    odd.quirks.busy = 3
    assert device.read(3, 1) == sector("x")
    device.close()


@pytest.mark.parametrize(
    ("sense", "words"),
    [((3, 0x1100), "MEDIUM|\\(3\\)"), ((7, 0x2700), "DATA"), ((2, 0x3A00), "NOT READY"), ((4, 0x4400), "HARDWARE")],
)
def test_a_hard_error_is_reported_without_retries(odd: FakeIscsiTarget, sense: tuple[int, int], words: str) -> None:
    device = connect(odd)
    odd.quirks.senses += [sense]
    with pytest.raises(ClusterError, match=words) as caught:
        device.read(3, 1)
    assert caught.value.code == "device-lost"
    assert device.read(3, 1) == bytes(4096)
    device.close()


def test_a_preemption_cancels_the_commands_of_the_victim(odd: FakeIscsiTarget) -> None:
    odd.reservations.register("victim", 0, 11, ignore=True)
    device = connect(odd)
    device.register(22)
    device.preempt(22, 11)
    assert odd.reservations.aborted == 11
    device.close()


def test_a_target_that_is_always_busy_is_lost(odd: FakeIscsiTarget) -> None:
    device = connect(odd)
    odd.quirks.busy = 1_000
    with pytest.raises(ClusterError, match="busy") as caught:
        device.read(3, 1)
    assert caught.value.code == "device-lost"
    assert odd.quirks.busy > 900
    device.close()


@pytest.mark.parametrize("odd", [{"reservations": False}], indirect=True)
def test_a_target_without_reservations_is_detected(odd: FakeIscsiTarget) -> None:
    device = connect(odd)
    assert (device.reservations, device.registrants()) == (False, None)
    device.write(3, sector("x"))
    device.close()


def test_each_disk_of_a_node_has_a_session_of_its_own(odd: FakeIscsiTarget) -> None:
    """The ISID is stable, since the target identifies a session by it. Reusing one would end the first session."""
    first = connect(odd)
    first.close()
    connect(odd).close()
    connect(odd, machine=2).close()
    numbers = {number for _, number in odd.names}
    assert (len(odd.names), len(numbers)) == (2, 1)
    several = {session_number(name, lun) for name in ("iqn.a", "iqn.b") for lun in range(50)}
    assert len(several) == 100
    assert numbers == {bytes([0x80]) + a.to_bytes(3) + b.to_bytes(2) for a, b in [session_number(NAME, 0)]}


@needs_target
def test_two_disks_of_one_target_do_not_disturb_each_other(target: TgtTarget) -> None:
    """The real target ends a session when another with the same name and ISID starts."""
    other = target.add_disk()

    def both() -> bytes:
        one = open_device(target.url, initiator=initiator(1), timeout_ms=5_000)
        two = open_device(other, initiator=initiator(1), timeout_ms=5_000)
        one.write(1, sector("one"))
        two.write(1, sector("two"))
        said = one.read(1, 1) + two.read(1, 1)
        one.close()
        two.close()
        return said

    assert target.namespace.call(both) == sector("one") + sector("two")


def test_a_missing_library_is_named_with_its_package(monkeypatch: pytest.MonkeyPatch) -> None:
    def missing(name: str) -> Any:
        raise OSError(f"{name}: cannot open shared object file")

    iscsi._library.cache_clear()
    monkeypatch.setattr(ctypes, "CDLL", missing)
    with pytest.raises(ClusterError) as caught:
        open_device("iscsi://127.0.0.1/iqn.x/1", initiator="", timeout_ms=1_000)
    assert caught.value.code == "device-unsuitable"
    assert "apt-get install libiscsi7" in caught.value.message
    iscsi._library.cache_clear()


# --- broken sessions, as the log sees them ----------------------------------------------------------------------------

CLUSTER = "c" * 32
QUORUM = Quorum(kind=QuorumKind.DISK, device="/disk", disk=f"{7:016x}", sectors=2048, reservations=True)


class SyncWorker:
    """A quorum disk worker that performs requests synchronously."""

    def __init__(self, odd: FakeIscsiTarget, machine: int) -> None:
        self.device: QuorumDevice | None = None

        def opened() -> QuorumDevice:
            self.device = connect(odd, machine)
            return self.device

        self._worker = DeviceWorker(QUORUM, CLUSTER, opened, lambda answer: None)

    def ask(self, request: DiskRequest) -> str:
        """Perform a request, and return its error code or an empty string."""
        answer = self._worker._perform(request)
        return answer.code if isinstance(answer, DiskFailed) else ""

    def close(self) -> None:
        """Close the device."""
        self._worker._close()


@pytest.mark.parametrize("odd", [{"strangers": True}, {"strangers": False}], indirect=True)
@pytest.mark.parametrize("preempted", [False, True])
def test_a_broken_session_loses_the_disk_only_if_another_node_took_over(odd: FakeIscsiTarget, preempted: bool) -> None:
    """This holds whether or not the target recognizes the new session."""
    block = Superblock(cluster=CLUSTER, cluster_name="", disk=7, sectors=2048, prepared_ms=0)
    odd.medium[:4096] = encode_superblock(block)
    owner, other = SyncWorker(odd, 1), SyncWorker(odd, 2)
    assert [owner.ask(Register(key=11)), owner.ask(Reserve(key=11)), other.ask(Register(key=22))] == ["", "", ""]
    odd.drop_sessions()
    assert owner.ask(Write(sector=600, data=sector("x"))) == "device-lost"
    if preempted:
        assert other.ask(Read(sector=600, count=1)) == "device-lost"
        assert other.ask(Preempt(key=22, victim=11)) == ""
    refusal = "reservation-conflict" if preempted else ""
    assert owner.ask(Write(sector=600, data=sector("owner"))) == refusal
    assert owner.ask(Read(sector=600, count=1)) == ""
    assert owner.ask(Write(sector=601, data=sector("owner"))) == refusal
    assert (sector("owner") in odd.medium) is not preempted
    owner.close()
    other.close()


# --- the kernel's reservations ---------------------------------------------------------------------------------------


def test_the_ioctls_match_the_kernel_header(tmp_path: Path) -> None:
    """Check numbers, layouts and statuses against linux/pr.h, since no test machine has such a disk."""
    asked: list[tuple[int, tuple[int, ...]]] = []
    status = 0

    def ioctl(file: int, request: int, argument: bytearray) -> int:
        if request == NVME_ID:
            raise OSError(errno.ENOTTY, "Inappropriate ioctl for device")
        forms = {REGISTER: "=QQII", RESERVE: "=QII", RELEASE: "=QII", PREEMPT_ABORT: "=QQII", CLEAR: "=QII"}
        asked.append((request, struct.unpack(forms[request], argument)))
        return status

    assert [hex(number) for number in (REGISTER, RESERVE, RELEASE, PREEMPT, PREEMPT_ABORT, CLEAR)] == [
        "0x401870c8",
        "0x401070c9",
        "0x401070ca",
        "0x401870cb",
        "0x401870cc",
        "0x401070cd",
    ]
    place = tmp_path / "disk"
    create_file(str(place), SIZE_BYTES)
    device = BlockDevice(str(place), ioctl)
    assert device.reservations
    device.register(7)
    device.reserve(7)
    device.preempt(7, 9)
    device.release(7)
    device.clear(7)
    device.unregister(7)
    assert asked[1:] == [
        (REGISTER, (0, 7, 1, 0)),
        (RESERVE, (7, 3, 0)),
        (PREEMPT_ABORT, (7, 9, 3, 0)),
        (RELEASE, (7, 3, 0)),
        (CLEAR, (7, 0, 0)),
        (REGISTER, (7, 0, 1, 0)),
    ]
    status = 0x18
    device.release(7)
    with pytest.raises(ClusterError) as caught:
        device.reserve(7)
    assert caught.value.code == "reservation-conflict"
    status = 0x10000
    with pytest.raises(ClusterError) as caught:
        device.reserve(7)
    assert caught.value.code == "device-lost"
    device.close()


@pytest.mark.parametrize(
    ("status", "known"),
    [(0, True), (0x18, True), (0x118, True), (0x83, True), (0x4083, True), (0x2, False), (0x8000002, False)],
)
def test_reservation_support_is_detected_from_the_status(tmp_path: Path, status: int, known: bool) -> None:
    """A SCSI disk without reservations accepts the ioctl and reports an unsupported command."""
    place = tmp_path / "disk"
    create_file(str(place), SIZE_BYTES)
    device = BlockDevice(str(place), lambda *_: status)
    assert device.reservations is known
    device.close()


def test_a_loop_device_has_no_reservations(loop: str) -> None:
    device = open_device(loop, initiator="", timeout_ms=1_000)
    assert not device.reservations
    device.close()


def test_a_rejected_write_is_a_reservation_conflict(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The kernel returns EBADE when another node has reserved the disk."""
    place = tmp_path / "disk"
    create_file(str(place), SIZE_BYTES)
    device = open_device(str(place), initiator="", timeout_ms=1_000)

    def refuse(*_: object) -> int:
        raise OSError(errno.EBADE, "Invalid exchange")

    monkeypatch.setattr(os, "pwritev", refuse)
    with pytest.raises(ClusterError) as caught:
        device.write(0, sector("x"))
    assert caught.value.code == "reservation-conflict"
    device.close()


def test_an_nvme_key_is_changed_by_replacement(tmp_path: Path) -> None:
    """NVMe refuses a first registration from a host that is registered with another key."""
    file = tmp_path / "disk"
    create_file(str(file), SIZE_BYTES)
    asked: list[tuple[int, int]] = []
    disk = KernelDisk(file, "nvme")
    device = disk.open(1)
    inner = device._kernel._ioctl

    def ioctl(number: int, request: int, argument: bytearray) -> int:
        if request == REGISTER:
            asked.append(struct.unpack("=QQII", argument)[:2])
        return inner(number, request, argument)

    device._kernel._ioctl = ioctl
    device.register(7)
    device.register(8)
    assert asked == [(0, 7), (0, 8), (8, 8)]
    device.close()


@pytest.mark.parametrize("over_a_fabric", [False, True])
def test_unregistering_from_an_nvme_disk_removes_the_registration(tmp_path: Path, over_a_fabric: bool) -> None:
    """Linux's own call would leave a registration behind, and hosts on a fabric have longer identifiers."""
    file = tmp_path / "disk"
    create_file(str(file), SIZE_BYTES)
    disk = KernelDisk(file, "nvme")
    disk.long_identifiers = over_a_fabric
    first, second = disk.open(1), disk.open(2)
    first.register(7)
    first.reserve(7)
    second.register(8)
    told = second.registrants()
    assert told is not None
    assert (told.keys, told.holder) == ((7, 8), 7)

    second.unregister(8)
    told = first.registrants()
    assert told is not None
    assert told.keys == (7,)
    first.close()
    second.close()


def test_the_passthrough_structures_match_the_kernel_headers() -> None:
    assert (hex(SG_IO), hex(NVME_ID), hex(NVME_IO)) == ("0x2285", "0x4e40", "0xc0484e43")
    assert (ctypes.sizeof(NvmeCommand), ctypes.sizeof(ScsiCommand)) == (72, 88)
    assert (ScsiCommand.data.offset, ScsiCommand.timeout_ms.offset, ScsiCommand.status.offset) == (16, 40, 64)


@pytest.mark.parametrize("kind", ["scsi", "nvme"])
def test_registrants_are_unknown_if_the_device_does_not_report_them(tmp_path: Path, kind: Any) -> None:
    file = tmp_path / "disk"
    create_file(str(file), SIZE_BYTES)
    disk = KernelDisk(file, kind)
    disk.tells_registrants = False
    device = disk.open(1)
    assert device.reservations
    assert device.registrants() is None
    device.close()


def test_an_open_quorum_disk_cannot_be_mounted_and_a_mounted_one_not_opened(tmp_path: Path) -> None:
    """The kernel allows only one exclusive user of a block device."""
    file, point = tmp_path / "disk", tmp_path / "point"
    create_file(str(file), SIZE_BYTES)
    point.mkdir()
    if not shutil.which("mkfs.ext4"):
        pytest.skip("there is no mkfs.ext4")
    subprocess.run(["mkfs.ext4", "-q", str(file)], check=True, capture_output=True)
    place = loop_over(file)
    mount = ["mount", "-t", "ext4", place, str(point)]
    try:
        device = open_device(place, initiator="", timeout_ms=1_000)
        assert subprocess.run(mount, capture_output=True, check=False).returncode != 0
        with pytest.raises(ClusterError, match="has it open") as caught:
            open_device(place, initiator="", timeout_ms=1_000)
        assert caught.value.code == "device-unsuitable"
        device.close()
        if subprocess.run(mount, capture_output=True, check=False).returncode:
            pytest.skip("nothing can be mounted here")
        try:
            with pytest.raises(ClusterError, match=f"mounted at {point}") as caught:
                open_device(place, initiator="", timeout_ms=1_000)
            assert caught.value.code == "device-unsuitable"
        finally:
            # A mount namespace created by another test may keep a copy of the mount, so the device can stay in use.
            subprocess.run(["umount", str(point)], check=True)
    finally:
        detach(place)


def test_a_share_without_direct_access_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A node would read stale data from its own cache. A local file system does not have that problem."""
    place = tmp_path / "disk"
    create_file(str(place), SIZE_BYTES)
    really_open = os.open

    def no_direct_access(path: Any, flags: int, *rest: Any) -> int:
        if flags & os.O_DIRECT:
            raise OSError(errno.EINVAL, "Invalid argument")
        return really_open(path, flags, *rest)

    monkeypatch.setattr(os, "open", no_direct_access)
    open_device(str(place), initiator="", timeout_ms=1_000).close()
    monkeypatch.setattr(shared_file, "file_system_of", lambda path: ContainingFileSystem(kind="9p"))
    with pytest.raises(ClusterError, match="O_DIRECT") as caught:
        open_device(str(place), initiator="", timeout_ms=1_000)
    assert caught.value.code == "device-unsuitable"


def test_a_read_only_device_is_unsuitable(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    place = tmp_path / "disk"
    create_file(str(place), SIZE_BYTES)

    def refuse(*_: object) -> int:
        raise OSError(errno.EROFS, "Read-only file system")

    monkeypatch.setattr(os, "open", refuse)
    with pytest.raises(ClusterError, match="Read-only") as caught:
        open_device(str(place), initiator="", timeout_ms=1_000)
    assert caught.value.code == "device-unsuitable"


# --- invalid paths and URLs -------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("place", "code"),
    [
        ("relative/path", "device-unsuitable"),
        ("/nowhere/at/all", "device-lost"),
        ("/dev/null", "device-unsuitable"),
        ("iscsi://host", "device-unsuitable"),
        ("iscsi://host:99/target", "device-unsuitable"),
    ],
)
def test_an_invalid_path_or_url_is_refused(place: str, code: str) -> None:
    with pytest.raises(ClusterError) as caught:
        open_device(place, initiator="iqn.2026-11.test:node1", timeout_ms=1_000)
    assert (caught.value.code, place in caught.value.message) == (code, True)
