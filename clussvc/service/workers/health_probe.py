"""Node health probe: checks that the data directory is writable and that the other nodes can be connected to.

One thread repeatedly writes, syncs and removes a small file. It is separate because a hung disk blocks it. A second
thread polls that result and the connections, a few times per second while anything is in doubt, and notifies the core
of changes. The core decides what follows (:mod:`clussvc.quorum.membership.node_health`).

The second thread also counts the processes of the resources, for the timing profile ``auto``.

The first thread also times its writes, and restores the reserved space (:mod:`clussvc.system.space_reserve`).

The file also holds the node's last sign of life (:mod:`clussvc.service.workers.sign_of_life`). In that case it is
removed only after the next one is written. If no new file can be written, the record in the old one is replaced.
"""

from __future__ import annotations

import contextlib
import errno
import os
import threading
import time
from collections.abc import Callable, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Final

from clussvc.core.disks import are_enough_writers
from clussvc.core.events import HealthProbed, ProcessesCounted
from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.states import HealthFault
from clussvc.model.view import LiveView
from clussvc.monitor.failsafe.dirty_marker import dirty_monitors, monitor_directory
from clussvc.monitor.process.cgroups import MonitorCgroups
from clussvc.monitor.process.tags import ProcessTags
from clussvc.quorum.membership.node_health import NodeProbeResult
from clussvc.state.nodes.lease_policy import allows_short_leases
from clussvc.system.space_reserve import is_no_space, restore_reserve

POLL_INTERVAL_S: Final = 0.25
DOUBT_S: Final = 3.0
"""How long that interval applies after a change. A lost connection counts as a problem only after a second."""
IDLE_POLL_S: Final = 0.5
"""The interval at other times. Nothing but a poll notices that a connection has stalled."""
WRITE_INTERVAL_S: Final = 5.0
WRITE_RETRY_S: Final = 1.0
"""Delay after a failed write, and while the node is not a member."""
STUCK_S: Final = 5.0
"""Time after which a write counts as hung. Busy disks occasionally take seconds."""
SLOW_S: Final = 0.1
SLOW_FOR_S: Final = 2.0
"""The disk counts as slow when every write has taken at least SLOW_S for this long."""
SPACE_POLL_S: Final = 1.0
"""How often free space is polled between writes. Nodes that fill up together must notice that before one withdraws."""
COUNT_INTERVAL_S: Final = 2.0

MEMBER_BYTES: Final = 4_096
JOINING_BYTES: Final = 1_048_576
"""Size of the test write while the node is not a member. It must have room for more than the next few log entries, or
it would be given groups and fail at once.
"""

FILE_NAMES: Final = ("probe", "probe.2")


def try_to_write(directory: Path, size: int, record: bytes = b"") -> OSError | None:
    """Write and sync a new file of that size. Returns the error, if there is one.

    The file is removed again. If there is a ``record``, the file starts with it and replaces the previous one instead.
    """
    path, other = (directory / each for each in FILE_NAMES)
    if os.path.exists(path):
        path, other = other, path
    obsolete = path
    try:
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_CLOEXEC, 0o600)
        try:
            left = memoryview(record.ljust(size, b"\0"))
            while left:
                left = left[os.write(descriptor, left) :]
            os.fdatasync(descriptor)
            if record and size > MEMBER_BYTES:
                os.ftruncate(descriptor, len(record))
            obsolete = other if record else path
        finally:
            os.close(descriptor)
            with contextlib.suppress(FileNotFoundError):
                os.unlink(obsolete)
    except OSError as error:
        if record:
            _replace_record(other, record)
        return error
    return None


def _replace_record(path: Path, record: bytes) -> None:
    """Overwrite a record, which most file systems do without free space, or else remove it.

    An outdated record would date the next outage too early, and give it a wrong cause.
    """
    try:
        with path.open("r+b") as file:
            file.write(record)
            file.flush()
            os.fdatasync(file.fileno())
    except OSError:
        with contextlib.suppress(OSError):
            path.unlink()


def _reserve_error(directory: Path) -> OSError | None:
    """Restore the reserved space. Returns the error, if there is one."""
    try:
        restore_reserve(directory)
    except OSError as error:
        return error
    return None


def diagnose_write(directory: Path, error: OSError | None) -> NodeProbeResult:
    """Return what the error of a test write says about the node."""
    if error is None:
        return NodeProbeResult()
    if error.errno in (errno.EMFILE, errno.ENFILE, errno.ENOMEM):
        fault = HealthFault.EXHAUSTED
    elif is_no_space(error) or error.errno == errno.EROFS:
        fault = HealthFault.UNWRITABLE
    else:
        fault = HealthFault.WRITE_ERROR
    return NodeProbeResult(unwritable=f"{directory} cannot be written: {error.strerror}", write_fault=fault)


def _seems_full(directory: Path) -> bool:
    try:
        return not os.statvfs(directory).f_bavail
    except OSError:
        return False


def others_can_write(config: Config | None, view: LiveView) -> bool:
    """Return whether enough other nodes have disks that respond for the cluster to continue without this one."""
    hanging = {node for node, sync_ms in view.disks.slow_ms.items() if sync_ms > 1000 * STUCK_S}
    writable = view.heard - hanging - {view.node, *view.disks.faults}
    return config is not None and are_enough_writers(config, writable, view.coordinator)


def count_processes(config: Config | None, run_dir: Path) -> int:
    """Return the number of processes in the cgroups of the monitors, or 0 if the lease does not depend on it."""
    if config is None or not allows_short_leases(config):
        return 0
    try:
        directories = [monitor_directory(run_dir, name) for name in dirty_monitors(run_dir)]
        return sum(len(MonitorCgroups(directory, ProcessTags()).members()) for directory in directories)
    except OSError:  # A monitor is being replaced.
        return 0


class HealthProber:
    """The health probe of one node. ``start`` and ``stop`` may be called once each."""

    def __init__(
        self,
        directory: Path,
        *,
        unreached: Callable[[], Mapping[int, str]],
        is_member: Callable[[], bool],
        notify: Callable[[HealthProbed | ProcessesCounted], None],
        record: Callable[[], bytes] = bytes,
        is_replaceable: Callable[[], bool] = lambda: False,
        clones: Callable[[], Mapping[NodeId, str]] = dict,
        processes: Callable[[], int] = int,
    ) -> None:
        """``unreached`` returns the nodes without a connection, with the reasons. ``notify`` is called in the probe's
        own thread. ``record`` returns the sign of life to store. While ``is_replaceable``, a disk on which every write
        hangs counts as stuck between the writes too.
        """
        self._directory = directory
        self._unreached = unreached
        self._is_member = is_member
        self._notify = notify
        self._record = record
        self._clones = clones
        self._processes = processes
        self._count_due_s = 0.0
        self._is_replaceable = is_replaceable
        self._record_due = threading.Event()
        self._written = NodeProbeResult()
        """The result of the last test write."""
        self._began_s: float | None = None
        """When the current write began."""
        self._last_write_hung = False
        self._slow_from_s: float | None = None
        self.slow_sync_ms = 0
        """How long a synced write takes while the disk is slow; otherwise 0."""
        self._stopping = threading.Event()
        self._due = threading.Event()
        self._writer = threading.Thread(target=self._write, name="probe", daemon=True)
        self._poller = threading.Thread(target=self._poll, name="abilities", daemon=True)

    def first_check(self) -> NodeProbeResult:
        """Check the disk once, before the node asks to be admitted. Blocks on the disk."""
        self._written = diagnose_write(self._directory, try_to_write(self._directory, JOINING_BYTES))
        return self._written

    def start(self) -> None:
        """Start both threads."""
        self._writer.start()
        self._poller.start()

    def poll_now(self) -> None:
        """Check at once, because a connection or the set of peers has changed. Thread-safe."""
        self._due.set()

    def record_now(self) -> None:
        """Store the sign of life at once, because it has changed. Does not block."""
        self._record_due.set()

    def stop(self) -> None:
        """Store the sign of life and stop the threads. One that is blocked on the disk is abandoned."""
        self._stopping.set()
        self._record_due.set()
        self._due.set()
        for thread in (self._poller, self._writer):
            if thread.is_alive():
                thread.join(1)

    def _write(self) -> None:
        while not self._stopping.is_set():
            member = self._is_member()
            before, began_s = self._written, time.monotonic()
            error = self._write_once(MEMBER_BYTES if member else JOINING_BYTES) or _reserve_error(self._directory)
            self._written = diagnose_write(self._directory, error)
            if self._written != before:
                self._due.set()
            interval_s = WRITE_INTERVAL_S if member and error is None else WRITE_RETRY_S
            suspect = self._stays_stuck() or (self._slow_from_s is not None and not self.slow_sync_ms)
            # The interval includes the write, because it is also the error bound of the sign of life.
            next_s = max(time.monotonic() + POLL_INTERVAL_S, began_s + (0 if suspect else interval_s))
            while self._await_record(next_s):
                self._record_due.clear()
                stopping = self._stopping.is_set()
                self._write_once(MEMBER_BYTES)
                if stopping:
                    return
        self._write_once(MEMBER_BYTES)

    def _stays_stuck(self) -> bool:
        return self._last_write_hung and self._is_replaceable()

    def _await_record(self, until_s: float) -> bool:
        """Wait until the sign of life is to be stored (True), or until the next probe is due (False)."""
        while not self._record_due.wait(min(SPACE_POLL_S, max(0, until_s - time.monotonic()))):
            if time.monotonic() >= until_s or _seems_full(self._directory):
                return False
        return True

    def _write_once(self, size: int) -> OSError | None:
        began_s = self._began_s = time.monotonic()
        error = try_to_write(self._directory, size, self._record())
        now_s = time.monotonic()
        self._last_write_hung = now_s - began_s > STUCK_S
        self._began_s = None
        if now_s - began_s < SLOW_S:
            self._slow_from_s, self.slow_sync_ms = None, 0
        else:
            self._slow_from_s = self._slow_from_s or began_s
            if now_s - self._slow_from_s >= SLOW_FOR_S:
                self.slow_sync_ms = round(1000 * (now_s - began_s))
        return error

    def _poll(self) -> None:
        reported: NodeProbeResult | None = None
        changed_s = time.monotonic()
        while True:
            if self._due.wait(POLL_INTERVAL_S if time.monotonic() < changed_s + DOUBT_S else IDLE_POLL_S):
                changed_s = time.monotonic()
                self._due.clear()
            if self._stopping.is_set():
                return
            began_s = self._began_s
            stuck = began_s is not None and time.monotonic() - began_s > STUCK_S
            stuck = stuck or self._stays_stuck()
            written = self._written
            reason = (
                f"a write to {self._directory} has not finished for more than {STUCK_S:.0f} s"
                if stuck
                else written.unwritable
            )
            unreached = {NodeId(node): problem for node, problem in self._unreached().items()}
            result = replace(written, unwritable=reason, stuck=stuck, unreachable=unreached, clones=self._clones())
            if unreached or began_s is not None:
                changed_s = time.monotonic()
            if result != reported:
                reported = result
                self._notify(HealthProbed(probe=result))
            self._report_processes()

    def _report_processes(self) -> None:
        if time.monotonic() >= self._count_due_s:
            self._count_due_s = time.monotonic() + COUNT_INTERVAL_S
            if count := self._processes():
                self._notify(ProcessesCounted(count=count))
