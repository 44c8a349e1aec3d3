"""Worker thread for quorum disk I/O, so that no other thread blocks on the device.

It opens the device on the first request and reopens it after it was lost. Each time it first checks the superblock, so
that it never uses the wrong disk. It then restores the reservation key unless another node has taken over
(:meth:`clussvc.model.ports.devices.QuorumDevice.resume`), so a broken session does not lose the disk.
"""

from __future__ import annotations

import queue
import threading
import time
from collections.abc import Callable
from typing import assert_never

from clussvc.model.errors import ClusterError
from clussvc.model.facts.nodes.devices import SAME_DISK_HINT, DiskNotPrepared, DiskOfOtherCluster, HeaderDamaged
from clussvc.model.ports.devices import HasPaths, QuorumDevice
from clussvc.model.quorum import Quorum
from clussvc.quorum.disk.layout import (
    FIRST_SLOT_SECTOR,
    SLOT_SECTORS,
    Superblock,
    decode_slots,
    decode_superblock,
    encode_superblock,
)
from clussvc.quorum.disk.messages import (
    Clear,
    DiskFailed,
    DiskRequest,
    Preempt,
    Read,
    Register,
    Release,
    Reserve,
    Write,
)

STOP_TIMEOUT_S = 10.0
PATH_CHECK_S = 1.5


class DeviceWorker:
    """Performs one disk request at a time. ``answer`` is called on the worker thread."""

    def __init__(
        self,
        quorum: Quorum,
        cluster_id: str,
        open_device: Callable[[], QuorumDevice],
        answer: Callable[[bytes | DiskFailed], None],
        *,
        repair: bool = False,
        paths_changed: Callable[[str], None] = lambda problem: None,
    ) -> None:
        """With ``repair``, a damaged superblock is rewritten if the slots show that the disk belongs to this
        cluster. ``paths_changed`` receives the first and each new problem with the paths to the disk.
        """
        self._quorum = quorum
        self._cluster_id = cluster_id
        self._open_device = open_device
        self._answer = answer
        self._device: QuorumDevice | None = None
        self._key = 0
        """The reservation key that this node believes to be registered; 0 if none."""
        self._paths_changed = paths_changed
        self._path_problem: str | None = None
        self._next_path_check_s = 0.0
        self._repair = repair
        self._repair_due = False
        self._requests: queue.SimpleQueue[DiskRequest | None] = queue.SimpleQueue()
        """Holds at most one request, or None to stop. SimpleQueue waits in C and is several times faster than a
        Condition.
        """
        self._in_progress = False
        self._thread = threading.Thread(target=self._run, name="quorum-disk", daemon=True)

    def start(self) -> None:
        """Start the thread."""
        self._thread.start()

    def stop(self) -> None:
        """Stop the thread. If the device hangs, the thread stays, but it does not keep the process from exiting."""
        self._requests.put(None)
        if self._thread.ident is not None:
            self._thread.join(STOP_TIMEOUT_S)

    def submit(self, request: DiskRequest) -> None:
        """Queue a request. The previous one must have been answered. May be called from within ``answer``."""
        assert not self._in_progress, "a request is under way"
        self._in_progress = True
        self._requests.put(request)

    def _run(self) -> None:
        while (request := self._requests.get()) is not None:
            answer = self._perform(request)
            self._in_progress = False
            self._answer(answer)
            self._check_paths()
        self._close()

    def _check_paths(self) -> None:
        if self._device is None or time.monotonic() < self._next_path_check_s:
            return
        self._next_path_check_s = time.monotonic() + PATH_CHECK_S
        problem = self._device.path_problem() if isinstance(self._device, HasPaths) else ""
        if problem != self._path_problem:
            self._path_problem = problem
            self._paths_changed(problem)

    def _perform(self, request: DiskRequest) -> bytes | DiskFailed:
        try:
            if self._device is None:
                self._device = self._opened()
            done = perform(self._device, request)
            if isinstance(request, Register):
                self._key = request.key
            if isinstance(request, Write) and self._repair_due:
                # The write succeeded, so this node is registered if reservations are in use.
                self._device.write(0, encode_superblock(superblock_of(self._quorum, self._cluster_id)))
                self._repair_due = False
            return done
        except ClusterError as error:
            if error.code == "device-replaced":
                self._close()
                return DiskFailed(code="device-lost", detail=error.message, replaced=True)
            if error.code == "device-lost":
                self._close()
            elif error.code == "reservation-conflict":
                # Never register again implicitly. The caller decides whether to.
                self._key = 0
            return DiskFailed(code=error.code, detail=error.message)

    def _opened(self) -> QuorumDevice:
        device = self._open_device()
        try:
            self._check(device)
            if self._key:
                device.resume(self._key)
        except BaseException:
            device.close()
            raise
        return device

    def _check(self, device: QuorumDevice) -> None:
        try:
            check_identity(device, self._quorum, self._cluster_id)
        except ClusterError as error:
            if error.code != "quorum-damaged" or not self._repair or not _has_our_slots(device, self._quorum):
                raise
            self._repair_due = True

    def _close(self) -> None:
        device, self._device = self._device, None
        if device is not None:
            device.close()


def check_identity(device: QuorumDevice, quorum: Quorum, cluster_id: str) -> None:
    """Verify that the device is this cluster's quorum disk.

    Raises ClusterError: ``device-unsuitable`` with what the device is instead, ``quorum-damaged`` or ``device-lost``.
    """
    where = f"{quorum.device} is not the quorum disk of this cluster"
    try:
        block = decode_superblock(device.read(0, 1))
    except ClusterError as error:
        if error.code == "quorum-damaged":
            raise ClusterError(error.code, HeaderDamaged(device=quorum.device, damage=error.message)) from error
        raise
    if device.sectors < quorum.sectors:
        raise ClusterError(
            "device-unsuitable",
            f"{quorum.device} has {device.sectors} sectors of 4 KiB on this node, but the quorum disk uses "
            f"{quorum.sectors}: it is another disk or was shrunk. Make sure that every node finds the same disk under "
            "that name",
        )
    if block is None:
        raise ClusterError("device-unsuitable", DiskNotPrepared(device=quorum.device))
    if block.cluster != cluster_id:
        raise ClusterError("device-unsuitable", DiskOfOtherCluster(device=quorum.device, cluster=block.cluster_name))
    if f"{block.disk:016x}" != quorum.disk:
        if block.generation < quorum.generation:
            which = (
                f"the disk of its quorum generation {block.generation}; the current generation is {quorum.generation}"
            )
        elif block.generation > quorum.generation:
            which = (
                f"the disk of its quorum generation {block.generation}; this node only knows generation "
                f"{quorum.generation}. Start any other node, from which this one will learn the current quorum"
            )
        else:
            which = "another disk that was prepared for it and is not in use"
        raise ClusterError(
            "device-unsuitable",
            f"{where} but {which}. {SAME_DISK_HINT}",
        )
    if quorum.reservations and not device.reservations:
        raise ClusterError(
            "device-unsuitable",
            f"{quorum.device} was prepared with persistent reservations but has none on this node. Connect it in the "
            "same way on every node",
        )


def superblock_of(quorum: Quorum, cluster_id: str) -> Superblock:
    """Build the superblock from the configuration. Nodes that cannot reach the disk also need its geometry."""
    return Superblock(
        cluster=cluster_id,
        cluster_name="",
        disk=int(quorum.disk, 16),
        sectors=quorum.sectors,
        prepared_ms=0,
        base_index=quorum.base_index,
        generation=quorum.generation,
    )


def _has_our_slots(device: QuorumDevice, quorum: Quorum) -> bool:
    """Return whether any slot carries the random disk id that was chosen when the disk was prepared."""
    return bool(decode_slots(device.read(FIRST_SLOT_SECTOR, SLOT_SECTORS), int(quorum.disk, 16)))


def perform(device: QuorumDevice, request: DiskRequest) -> bytes:
    """Perform a request on the device. Returns the data of a read, and empty bytes otherwise.

    Raises ClusterError as documented by :class:`clussvc.model.ports.devices.QuorumDevice`.
    """
    match request:
        case Read():
            return device.read(request.sector, request.count)
        case Write():
            device.write(request.sector, request.data)
        case Register():
            device.register(request.key)
        case Reserve():
            device.reserve(request.key)
        case Preempt():
            device.preempt(request.key, request.victim)
        case Release():
            device.release(request.key)
        case Clear():
            device.clear(request.key)
        case _:
            assert_never(request)
    return b""
