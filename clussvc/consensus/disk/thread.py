"""Thread that runs one node of the quorum disk log on the real clock.

It sleeps until a peer or the core has input for the log or a deadline passes, and then performs the log's actions. All
requests go through one bounded queue of calls.

Waking a thread takes as long as a write to a fast disk. The two calls that every entry needs, the proposal and the
device's reply, therefore run directly on the calling thread if the log is idle (the step lock is free and the queue is
empty). So callbacks run on this thread, the device thread or a proposer's thread, but never concurrently. They must be
short and must never wait for the log.
"""

from __future__ import annotations

import random
import threading
from collections import deque
from collections.abc import Callable, Iterable
from typing import assert_never

import structlog

from clussvc.consensus.disk import wire
from clussvc.consensus.disk.device_worker import DeviceWorker, superblock_of
from clussvc.model.errors import ClusterError
from clussvc.model.facts.nodes.devices import FORCE_QUORUM_HINT
from clussvc.model.ids import NodeId
from clussvc.model.ports.devices import QuorumDevice
from clussvc.model.ports.proposals import Done, Outcome, OutcomeKind
from clussvc.model.quorum import Quorum
from clussvc.model.settings import DiskTiming
from clussvc.quorum.disk.encryption import DiskCipher
from clussvc.quorum.disk.log import QuorumDiskLog
from clussvc.quorum.disk.messages import (
    DeviceProblem,
    DiskAction,
    DiskChecked,
    DiskEvent,
    DiskFailed,
    DiskLeaseRenewed,
    DiskLost,
    DiskPathsChecked,
    DiskRewritten,
    DiskStateMachine,
    OwnerKnown,
    Perform,
    ProposalResult,
    Send,
    YieldDisk,
)
from clussvc.quorum.disk.owner_lease import DiskRole
from clussvc.system.clock import steady_ms

CALLS_MAX = 16_384
INBOX_BYTES_MAX = 64 * 1024 * 1024
GIVE_BACK_TIMEOUT_S = 2.0
"""How long a stopping node waits to mark the disk as free. If that fails, the others wait for its disk lease
to expire.
"""
STOP_TIMEOUT_S = 10.0

log = structlog.get_logger()

_KINDS = {
    ProposalResult.COMMITTED: OutcomeKind.COMMITTED,
    ProposalResult.NOT_APPLIED: OutcomeKind.REFUSED,
    ProposalResult.UNKNOWN: OutcomeKind.UNKNOWN,
}


def reservation_key(cluster_id: str, node: int, boot: int) -> int:
    """Return the reservation key of this boot of a node.

    The key is unique within a cluster. Two clusters share keys with a probability of 1 in 16 million.
    """
    return int(cluster_id[:6], 16) << 40 | (node & 0xFF) << 32 | boot & 0xFFFFFFFF


class DiskLogThread:
    """A running member of the quorum disk log. Every method may be called from any thread."""

    def __init__(
        self,
        *,
        node_id: int,
        cluster_id: str,
        boot: int,
        quorum: Quorum,
        timing: DiskTiming,
        open_device: Callable[[], QuorumDevice],
        cipher: DiskCipher,
        state_machine: DiskStateMachine,
        index: int,
        send: Callable[[int, bytes], None],
        notify: Callable[[DiskEvent], None],
        on_leader_changed: Callable[[int | None, bool], None],
        on_fatal: Callable[[Exception], None],
        service_started_ms: int | None = None,
        reset_log: bool = False,
        standby_reads: bool = True,
    ) -> None:
        """``index`` is the last entry that ``state_machine`` contains. See QuorumDiskLog for ``service_started_ms`` and
        ``standby_reads``.
        """
        self._node = node_id
        self._send_frame = send
        self._notify = notify
        self._on_leader_changed = on_leader_changed
        self._on_fatal = on_fatal
        self._log = QuorumDiskLog(
            node=NodeId(node_id),
            boot=boot,
            key=reservation_key(cluster_id, node_id, boot) if quorum.reservations else 0,
            superblock=superblock_of(quorum, cluster_id),
            cipher=cipher,
            timing=timing,
            state=state_machine,
            index=index,
            log_bytes_max=quorum.max_log_kb * 1024,
            rng=random.Random(),  # noqa: S311 (pauses between contests, no secret)
            now_ms=steady_ms(),
            service_started_ms=service_started_ms,
            reset_log=reset_log,
            standby_reads=standby_reads,
        )
        self._worker = DeviceWorker(
            quorum, cluster_id, open_device, self._answered, repair=reset_log, paths_changed=self._paths_changed
        )
        self._step_lock = threading.Lock()
        """Held while the log runs. A thread that blocks on this lock must take it before ``_wake``."""
        self._sleeps_until_ms = 0
        self._wake = threading.Condition()
        self._calls: deque[Callable[[int], None]] = deque()
        self._inbox_bytes = 0
        self._stopping = self._giving_back = False
        self._free = threading.Event()
        self._free.set()
        self._reported_leader: tuple[int | None, bool] = (None, False)
        self.problem = ""
        """A sentence that describes the current disk problem; empty if there is none."""
        self._thread = threading.Thread(target=self._run, name=f"quorum-log-{node_id}", daemon=True)

    # --- Lifecycle ----------------------------------------------------------------------------------------------------

    def start(self) -> None:
        """Start taking part in the log."""
        self._worker.start()
        self._thread.start()

    def stop(self) -> None:
        """Stop the threads and answer all pending proposals. Must not be called from a callback."""
        if self._giving_back:
            self._free.wait(GIVE_BACK_TIMEOUT_S)
        with self._step_lock, self._wake:
            # The step lock guarantees that no step is in progress.
            self._stopping = True
            self._wake.notify()
        if self._thread.ident is not None:
            self._thread.join(STOP_TIMEOUT_S)
            if self._thread.is_alive():
                raise TimeoutError(f"the thread {self._thread.name} did not stop within {STOP_TIMEOUT_S:.0f} s")
        self._worker.stop()

    # --- Requests from other threads ----------------------------------------------------------------------------------

    def receive(self, sender: int, frame: bytes) -> None:
        """Queue a frame from an authenticated node. It is dropped if it is malformed or the queue is full."""
        try:
            message = wire.decode(frame)
        except ClusterError as error:
            log.warning("quorum.malformed", node=sender, because=error.message)
            return
        size = len(frame)
        with self._wake:
            if self._inbox_bytes + size > INBOX_BYTES_MAX:
                return
            self._inbox_bytes += size

        def receive(now_ms: int) -> None:
            with self._wake:
                self._inbox_bytes -= size
            self._log.received(NodeId(sender), message, now_ms=now_ms)

        self._enqueue(receive)

    def peer_connected(self, node_id: int) -> None:
        """Handle a new transport connection to a node."""
        self._enqueue(lambda now_ms: self._log.peer_connected(NodeId(node_id), now_ms=now_ms), most=2 * CALLS_MAX)

    def peer_disconnected(self, node_id: int) -> None:
        """Handle the loss of the transport connection to a node."""
        self._enqueue(lambda now_ms: self._log.peer_disconnected(NodeId(node_id), now_ms=now_ms), most=2 * CALLS_MAX)

    def contest(self, *, wanted: bool, client_networks: int) -> None:
        """See :meth:`QuorumDiskLog.contest`."""
        self._enqueue(
            lambda now_ms: self._log.contest(wanted=wanted, client_networks=client_networks, now_ms=now_ms),
            most=2 * CALLS_MAX,
        )

    def give_back(self) -> None:
        """See :meth:`QuorumDiskLog.give_back`."""
        self._giving_back = True
        self._enqueue(lambda now_ms: self._log.give_back(now_ms=now_ms), most=2 * CALLS_MAX)

    def set_log_size(self, log_kb_max: int) -> None:
        """See :meth:`QuorumDiskLog.set_log_bytes`."""
        self._enqueue(lambda now_ms: self._log.set_log_bytes(log_kb_max * 1024, now_ms=now_ms), most=2 * CALLS_MAX)

    def set_timing(self, timing: DiskTiming) -> None:
        """See :meth:`QuorumDiskLog.set_timing`."""
        self._enqueue(lambda now_ms: self._log.set_timing(timing, now_ms=now_ms), most=2 * CALLS_MAX)

    def propose(self, command: bytes, timeout_s: float, done: Done) -> None:
        """Propose a command. ``done`` may run before this method returns."""

        def notify(fate: ProposalResult, detail: str) -> None:
            done(Outcome(kind=_KINDS[fate], detail=detail))

        def propose(now_ms: int) -> None:
            self._log.propose(command, timeout_ms=int(timeout_s * 1000), done=notify, now_ms=now_ms)

        if not self._enqueue(propose, at_once=True):
            notify(ProposalResult.NOT_APPLIED, "this node's replicated log is overloaded or has stopped")

    @property
    def leader(self) -> int | None:
        """The owner of the disk as of the last step."""
        return self._reported_leader[0]

    @property
    def applied_index(self) -> int:
        """The last applied entry as of the last step."""
        return self._log.index

    # --- The log thread -----------------------------------------------------------------------------------------------

    def _enqueue(self, call: Callable[[int], None], *, most: int = CALLS_MAX, at_once: bool = False) -> bool:
        """Queue a call behind all earlier ones. With ``at_once``, run it on the calling thread if the log is idle."""
        with self._wake:
            if self._stopping or len(self._calls) >= most:
                return False
            if not (at_once and not self._calls and self._step_lock.acquire(blocking=False)):
                self._calls.append(call)
                self._wake.notify()
                return True
        try:
            self._step((call,))
        except Exception as error:  # noqa: BLE001 (as in _run)
            self._failed(error)
        finally:
            self._step_lock.release()
        return True

    def _paths_changed(self, problem: str) -> None:
        self._enqueue(lambda now_ms: self._notify(DiskPathsChecked(problem=problem)), most=2 * CALLS_MAX)

    def _answered(self, answer: bytes | DiskFailed) -> None:
        self._enqueue(
            lambda now_ms: self._log.answered(answer, now_ms=now_ms),
            most=2 * CALLS_MAX,
            at_once=True,
        )

    def _run(self) -> None:
        try:
            self._drive()
        except Exception as error:  # noqa: BLE001 (acknowledged entries are lost, or a callback of ours failed)
            self._failed(error)

    def _failed(self, error: Exception) -> None:
        with self._wake:
            self._stopping = True
            self._wake.notify()
        self._on_fatal(error)

    def _drive(self) -> None:
        while True:
            with self._wake:
                if not self._stopping and not self._calls:
                    self._wake.wait(max(0, self._sleeps_until_ms - steady_ms()) / 1000)
            with self._step_lock:
                with self._wake:
                    if self._stopping:
                        return
                    calls, self._calls = self._calls, deque()
                self._step(calls)

    def _step(self, calls: Iterable[Callable[[int], None]]) -> None:
        """Run one step. The caller must hold the step lock."""
        for call in calls:
            call(steady_ms())
            self._perform(self._log.take())
        self._log.tick(now_ms=steady_ms())
        self._perform(self._log.take())
        if self._log.role is DiskRole.FOLLOWING:
            self._free.set()
        else:
            self._free.clear()
        deadline_ms = self._log.deadline_ms
        with self._wake:
            if deadline_ms < self._sleeps_until_ms and threading.current_thread() is not self._thread:
                self._wake.notify()
            self._sleeps_until_ms = deadline_ms

    def _perform(self, actions: list[DiskAction]) -> None:
        for action in actions:
            match action:
                case Perform():
                    self._worker.submit(action.request)
                case Send():
                    self._send_frame(action.node, wire.encode(action.message))
                case (
                    DiskLeaseRenewed() | DiskLost() | YieldDisk() | DiskChecked() | DiskPathsChecked() | DiskRewritten()
                ):
                    self._notify(action)
                case OwnerKnown():
                    self._report_leader(action.node)
                case DeviceProblem():
                    self._log_problem(action)
                case _:
                    assert_never(action)

    def _report_leader(self, leader: int | None) -> None:
        now = (leader, leader == self._node)
        if now != self._reported_leader:
            self._reported_leader = now
            self._on_leader_changed(*now)

    def _log_problem(self, problem: DeviceProblem) -> None:
        self.problem = problem.detail
        if problem.detail:
            remedy = f". If no node can reach it any more, {FORCE_QUORUM_HINT}" if problem.code == "device-lost" else ""
            log.warning("quorum.trouble", code=problem.code, because=problem.detail + remedy)
        else:
            log.info("quorum.well", message="This node can use the quorum disk again.")
