"""Keeps the report of a local replica up to date, for the rules in :mod:`clussvc.groups.switchover`."""

from __future__ import annotations

import contextlib
import secrets
import threading
import time
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.resources.replicas import Primary
from clussvc.model.resources.server_tls import ReplicationTls
from clussvc.model.resources.switchover import (
    POSITION_LENGTH_MAX,
    PROBLEM_LENGTH_MAX,
    DataReport,
    ReplicaReport,
    ReplicaView,
)
from clussvc.model.states import ResourceState
from clussvc.monitor.calls.data_reporter import survey_data
from clussvc.monitor.calls.takeover_check import TakeoverCheck
from clussvc.monitor.resource_slot import ResourceSlot
from clussvc.plugin import masking
from clussvc.plugin.replication.replica_type import ReplicaType
from clussvc.plugin.replication.switchover import SwitchoverLink
from clussvc.plugin.sdk.errors import describe_error
from clussvc.plugin.types.base import ResourceType
from clussvc.system.syscalls import monotonic_ms

CHECK_INTERVAL_MS: Final = 4_000
RECHECK_INTERVAL_MS: Final = 1_000
"""Replaces CHECK_INTERVAL_MS while the replica is not known to replicate."""
BUSY_RETRY_MS: Final = 50
PROOF_RETRY_MS: Final = 200
STALLED_MS: Final = 3_000
"""How long a problem, or a standstill before the final position, must last to be reported."""


def new_reporter(slot: ResourceSlot) -> ReplicaReporter | None:
    """Return a reporter if the resource is a replica that needs one and has none."""
    instance = slot.instance
    if not slot.spec.copies or slot.is_reporting or not isinstance(instance, ResourceType):
        return None
    return None if instance.verifies_promotions else ReplicaReporter(slot, instance)


class ReplicaReporter:
    """The reporter of one run. Its thread waits for changes in the Raft log, and queries the replica between polls."""

    def __init__(self, slot: ResourceSlot, instance: ResourceType) -> None:
        self._slot, self._instance = slot, instance
        self._run_number = slot.handle.run_number
        self._query_lock, self._entry_lock = slot.query_lock, slot.entry_lock
        self._link = SwitchoverLink(instance.resource, ReplicaView)
        self._report = ReplicaReport(tls=self._tls(ReplicationTls.UNKNOWN))
        self._data_report = DataReport()
        self._takeover = TakeoverCheck(instance)
        self._check_due_ms = 0
        self._problem_since: tuple[Primary, int] | None = None
        self._progress: tuple[int, str | None] = 0, None
        self._progress_ms = 0
        self._last_error = ""
        self._server = instance if isinstance(instance, ReplicaType) and instance.keeps_sync_set else None
        self._acknowledges = False
        self._proof: str | None = None
        """The position by which this run proves its data. It is kept, because the primary's report may disappear."""
        slot.is_unproven = self._server is not None and not self._server.keeps_acknowledged
        self._start = secrets.token_hex(3)

    def announce_start(self) -> None:
        """Withdraw the previous run's report, and wait until no replica follows this one, which may start empty."""
        self._report = ReplicaReport(
            starting=self._start, restarted=True, unproven=self._unproven, tls=self._report.tls
        )
        with contextlib.suppress(ClusterError):
            if (view := self._link.view()) is not None:
                self._report = replace(self._report, restarted=view.term > 0)
                if view.recorded is not None:
                    self._report = replace(self._report, is_testable=view.recorded.is_testable)
                self._link.write(view, self._report)
                self._link.wait(lambda view: not view.awaited)

    def start(self) -> None:
        """Compare the started replica with the survivors, and start the thread."""
        has_positions = self._query(lambda: self._instance.replication_position() is not None, True)
        self._report = replace(self._report, starting="", has_positions=has_positions, unproven=self._unproven)
        self._check_tls()
        with contextlib.suppress(ClusterError):
            if (view := self._link.view()) is None:
                self._slot.is_unproven = False
            else:
                self._prove(view)
                covers = tuple(node for node, position in view.positions.items() if self._has(position))
                self._report = replace(self._report, covers=covers)
                self._write_data_report(view)
                self._link.write(view, self._report)
        self._slot.is_reporting = True
        threading.Thread(target=self._run, name="replica report", daemon=True).start()

    @property
    def _unproven(self) -> str:
        return self._start if self._slot.is_unproven else ""

    def _tls(self, state: ReplicationTls) -> str:
        return "" if self._slot.handle.server_identity is None else state.value

    def _check_tls(self) -> None:
        state = self._query(lambda: ReplicationTls(self._instance.replication_tls()), ReplicationTls.UNKNOWN)
        self._report = replace(self._report, tls=self._tls(state))

    @property
    def _runs(self) -> bool:
        is_active = self._slot.state in (ResourceState.ONLINE_PENDING, ResourceState.ONLINE)
        return is_active and self._slot.handle.run_number == self._run_number

    def _run(self) -> None:
        wait_ms = 0
        while self._runs:
            try:
                if (view := self._link.view(wait_ms)) is None:
                    time.sleep(CHECK_INTERVAL_MS / 1000)
                    continue
                wait_ms = self._step(view)
                self._write_data_report(view)
                if self._runs and self._report != view.recorded:
                    self._link.write(view, self._report)
            except ClusterError:
                time.sleep(RECHECK_INTERVAL_MS / 1000)

    def _write_data_report(self, view: ReplicaView) -> None:
        is_wanted = view.is_compared and self._report.has_positions
        if self._runs and is_wanted and self._data_report != view.data_report:
            self._link.write_data_report(view, self._data_report)

    def _step(self, view: ReplicaView) -> int:
        """Update the report, and return the time until the next step."""
        slot = self._slot
        with self._query_lock:
            is_ready = self._runs and slot.state is ResourceState.ONLINE and not slot.handle.suspended
            if not is_ready or not self._entry_lock.acquire(blocking=False):
                return BUSY_RETRY_MS
            try:
                self._prepare_for_starts(view)
                self._offer_proof(view)
                is_told = self._set_acknowledging(view)
                is_comparing = view.final_position and self._report.reached_term != view.term
                wait_ms = self._compare(view) if is_comparing else self._check_replication()
                self._prove(view)
                self._check_tls()
                wait_ms = min(wait_ms, self._check_takeover(view), self._survey_data(view))
                is_proving = slot.is_unproven and self._proof is not None
                return min(wait_ms, PROOF_RETRY_MS) if is_proving or not is_told else wait_ms
            finally:
                self._entry_lock.release()

    def _survey_data(self, view: ReplicaView) -> int:
        """Take part in a comparison of all replicas, and return the time until the next step."""
        slot = self._slot
        if not view.is_compared or slot.is_primary or slot.spec.leader is not None:
            self._data_report = DataReport()
            return CHECK_INTERVAL_MS
        self._data_report = self._query(partial(survey_data, self._instance, view), DataReport())
        return CHECK_INTERVAL_MS if self._data_report.is_settled else PROOF_RETRY_MS

    def _check_takeover(self, view: ReplicaView) -> int:
        """Test a standby, and return the time until the next test. A primary has its own health checks."""
        if self._slot.is_primary or view.is_serving:
            self._report = self._takeover.reset(self._report, monotonic_ms())
        else:
            self._report = self._takeover.update(self._report, view, monotonic_ms())
        return max(self._takeover.due_ms - monotonic_ms(), BUSY_RETRY_MS)

    def _set_acknowledging(self, view: ReplicaView) -> bool:
        """Tell the replica whether the last primary wants its acknowledgements. Return whether it knows."""
        server = self._server
        wanted = view.last_primary is not None and self._slot.spec.node_name in view.last_primary.acknowledgers
        if server is None or wanted == self._acknowledges:
            return True
        try:
            server.set_acknowledging(wanted)
        except Exception as error:  # noqa: BLE001 -- it is called again
            self._warn_once(f"set_acknowledging failed: {describe_error(error)}")
            return False
        self._acknowledges = wanted
        return True

    def _offer_proof(self, view: ReplicaView) -> None:
        """On the primary, publish a position that includes whatever the restarted replicas acknowledged before."""
        starts = view.unproven if self._slot.is_primary else ()
        if starts != self._report.proof_for:
            position = self._query(self._instance.replication_position, None) if starts else ""
            if position is not None and len(position) <= POSITION_LENGTH_MAX:
                self._report = replace(self._report, proof=position, proof_for=starts)

    def _prove(self, view: ReplicaView) -> None:
        """Check whether this run has every commit that an earlier one acknowledged. The last primary has them unless
        its data were replaced.
        """
        slot, last = self._slot, view.last_primary
        if not slot.is_unproven:
            return
        self._proof = view.proofs.get(self._start, self._proof)
        proof = last.position if last is not None and view.was_primary else self._proof
        has_all = last is None or slot.is_primary or self._report.reached_term == view.term
        if has_all or (proof is not None and self._has(proof)):
            slot.is_unproven = False
            self._report = replace(self._report, unproven="")

    def _prepare_for_starts(self, view: ReplicaView) -> None:
        upstream, report = self._slot.upstream, self._report
        start = view.starts.get(upstream.node) if upstream and not self._slot.is_primary else None
        if start and start not in report.seen_starts:
            self._query(self._instance.stop_following, None)
            position = self._query(self._instance.replication_position, None) or ""
            position = position if len(position) <= POSITION_LENGTH_MAX else ""
            report = replace(report, position=position, current=report.current or not report.problem)
        self._report = replace(report, seen_starts=tuple(view.starts.values()))

    def _compare(self, view: ReplicaView) -> int:
        if self._has(view.final_position):
            self._report = replace(self._report, reached_term=view.term, current=True)
            return RECHECK_INTERVAL_MS
        progress = view.term, self._query(self._instance.replication_position, None)
        if progress != self._progress:
            self._progress, self._progress_ms = progress, monotonic_ms()
        stalled_ms = monotonic_ms() - self._progress_ms
        if stalled_ms >= STALLED_MS:
            self._report = replace(self._report, missed_term=view.term)
        return min(5 + stalled_ms // 4, CHECK_INTERVAL_MS)

    def _check_replication(self) -> int:
        slot, leader, now_ms = self._slot, self._slot.spec.leader, monotonic_ms()
        healthy = replace(self._report, current=True, problem="", position="", covers=())
        if slot.is_primary:
            self._report = healthy
        elif leader is not None and leader.node != slot.spec.node_name and now_ms >= self._check_due_ms:
            self._check_due_ms = now_ms + RECHECK_INTERVAL_MS
            try:
                problem = self._instance.replication_problem()
            except Exception as error:  # noqa: BLE001 -- the health check decides whether the replica has failed
                problem = f"its state is unknown: {describe_error(error)}"
            if not problem:
                self._problem_since = None
                self._report = healthy if slot.upstream == leader else self._report
            elif self._problem_since is None or self._problem_since[0] != leader:
                self._problem_since = leader, now_ms
            elif now_ms - self._problem_since[1] >= STALLED_MS:
                text = "".join(filter(str.isprintable, " ".join(problem.split())))
                self._report = replace(self._report, problem=masking.head(text, PROBLEM_LENGTH_MAX))
        return CHECK_INTERVAL_MS if self._report == healthy and self._problem_since is None else RECHECK_INTERVAL_MS

    def _has(self, position: str) -> bool:
        return self._query(partial(self._instance.has_position, position), False)

    def _query[T](self, query: Callable[[], T], on_error: T) -> T:
        try:
            return query()
        except Exception as error:  # noqa: BLE001 -- the health check decides whether the replica has failed
            self._warn_once(f"its data cannot be compared with those of other replicas: {describe_error(error)}")
            return on_error

    def _warn_once(self, text: str) -> None:
        if text != self._last_error:
            self._last_error = text
            self._slot.handle.log_warning(text)
