"""Fixtures for every kind of quorum device that the contract tests cover."""

from __future__ import annotations

import contextlib
import os
import shutil
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, Literal

import pytest

from clussvc.consensus.devices.factory import open_device
from clussvc.consensus.devices.shared_file import create_file
from clussvc.model.ports.devices import QuorumDevice
from clussvc.quorum.disk.layout import SECTOR_BYTES
from tests.adapters.consensus.devices import kernel_target
from tests.adapters.consensus.devices.fake_disks import KernelDisk, MemoryDisk
from tests.adapters.consensus.devices.fake_iscsi_target import FakeIscsiTarget, Quirks
from tests.adapters.consensus.devices.tgt_target import NamespaceDevice, TgtTarget
from tests.adapters.system.multipath.fakes import Target
from tests.lab.iscsi_target import has_libiscsi
from tests.loop_devices import ATTACH_LOOP

SIZE_BYTES = 8 * 1024 * 1024
Open = Callable[[int], QuorumDevice]
"""Opens the device as the machine with the given number."""

needs_library = pytest.mark.skipif(not has_libiscsi(), reason="needs libiscsi (Debian and Ubuntu: libiscsi7)")
needs_target = pytest.mark.skipif(
    os.geteuid() != 0 or not shutil.which("tgtd") or not shutil.which("ip") or not has_libiscsi(),
    reason="an iSCSI target in a network namespace needs root, tgt, libiscsi and iproute2",
)
needs_kernel_target = pytest.mark.skipif(
    not kernel_target.available(), reason="the kernel of this machine has no SCSI target; script/test-kernels has one"
)
KINDS_WITH_RESERVATIONS = (
    "memory", "kernel-scsi", "kernel-linux", "kernel-nvme", "multipath",
    pytest.param("iscsi-by-name", marks=needs_library), pytest.param("iscsi-strangers", marks=needs_library),
    pytest.param("tgt", marks=needs_target), pytest.param("kernel-target", marks=needs_kernel_target),
    pytest.param("kernel-target-iscsi", marks=needs_kernel_target),
)  # fmt: skip
"""``tgt`` and the kernel's target are real. The fakes must pass the same tests."""
KERNEL_KINDS: dict[str, Literal["linux", "nvme"]] = {"kernel-linux": "linux", "kernel-nvme": "nvme"}
KINDS = ("file", "loop", *KINDS_WITH_RESERVATIONS)


def sector(text: str) -> bytes:
    """Return a sector that starts with ``text``."""
    return text.encode().ljust(SECTOR_BYTES, b".")


def initiator(machine: int) -> str:
    """Return a machine's iSCSI initiator name."""
    return f"iqn.2026-11.test:node{machine}"


def loop_over(file: Path) -> str:
    """Attach a new loop device to a file and return its path."""
    made = subprocess.run([*ATTACH_LOOP, str(file)], capture_output=True, text=True, check=False)
    if made.returncode:
        pytest.skip(f"no loop device can be made here: {made.stderr.strip()}")
    return made.stdout.strip()


def detach(place: str) -> None:
    """Detach a loop device."""
    subprocess.run(["losetup", "--detach", place], check=True)


@pytest.fixture
def target(tmp_path: Path) -> Iterator[TgtTarget]:
    with TgtTarget(tmp_path, size_bytes=SIZE_BYTES) as made:
        yield made


@pytest.fixture
def loop(tmp_path: Path) -> Iterator[str]:
    """A block device backed by a file."""
    file = tmp_path / "loop"
    create_file(str(file), SIZE_BYTES)
    place = loop_over(file)
    yield place
    detach(place)


@pytest.fixture
def machines(target: TgtTarget) -> Iterator[Open]:
    """Initiators of the real target."""
    opened: list[NamespaceDevice] = []

    def connect(machine: int) -> Any:
        device = target.namespace.call(open_device, target.url, initiator=initiator(machine), timeout_ms=5_000)
        opened.append(NamespaceDevice(target.namespace, device))
        return opened[-1]

    yield connect
    for device in opened:
        device.close()


@pytest.fixture
def kernel_disks(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Open]:
    """One disk of the kernel's own target, through one adapter for each machine, or over iSCSI."""
    file = tmp_path / "disk"
    create_file(str(file), SIZE_BYTES)
    opened: list[QuorumDevice] = []
    with kernel_target.KernelTarget(file) as target:
        served = target.served() if "iscsi" in str(request.node.callspec.params["open_one"]) else ""

        def open_it(machine: int) -> QuorumDevice:
            place = served or target.place(machine)
            opened.append(open_device(place, initiator=initiator(machine), timeout_ms=5_000))
            return opened[-1]

        yield open_it
        for device in opened:
            # The test may already have closed it.
            with contextlib.suppress(OSError, ValueError):
                device.close()


@pytest.fixture
def open_one(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Open]:
    """Function that opens the kind of device for which the test is parametrized."""
    kind = str(request.param)
    if kind == "tgt":
        yield request.getfixturevalue("machines")
        return
    if kind.startswith("kernel-target"):
        yield request.getfixturevalue("kernel_disks")
        return
    opened: list[QuorumDevice] = []
    file = tmp_path / "disk"
    create_file(str(file), SIZE_BYTES)
    loops: dict[int, str] = {}
    odd = (
        FakeIscsiTarget(Quirks(strangers=kind == "iscsi-strangers"), size_bytes=SIZE_BYTES) if "iscsi" in kind else None
    )
    memory, multipath = MemoryDisk(SIZE_BYTES), Target(file)
    kernel = KernelDisk(file, KERNEL_KINDS.get(kind, "scsi"))

    def open_it(machine: int) -> QuorumDevice:
        if kind == "memory":
            return memory.open(machine)
        if kind == "multipath":
            return multipath.open(machine, rotate=True)
        if kind.startswith("kernel-"):
            return kernel.open(machine)
        if kind == "loop":
            # Each machine needs its own loop device, since it opens it exclusively.
            place = loops.get(machine) or loops.setdefault(machine, loop_over(file))
        else:
            place = odd.url if odd else str(file)
        return open_device(place, initiator=initiator(machine), timeout_ms=5_000)

    def open_and_note(machine: int) -> QuorumDevice:
        opened.append(open_it(machine))
        return opened[-1]

    yield open_and_note
    for device in opened:
        # The test may already have closed it.
        try:
            device.close()
        except OSError, ValueError:
            continue
    for place in loops.values():
        detach(place)
    if odd is not None:
        odd.close()
