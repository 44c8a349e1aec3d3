"""The keeper of the synchronous set: the loop that runs beside every primary whose commits can wait for replicas.

It polls the server, gets one step from :func:`clussvc.state.replication.durability.next_step`, carries it out in the
server or in the replicated log, and polls again.

**Suspension.** The keeper rests while the node has no lease. A request that was in progress may have been dropped, or
refused for its old epoch. Its outcome counts as unknown, so it is repeated after the resume.

**Asynchronous replication** works in the same way, except that the server waits for no replica. A replica then counts
as in sync if its lag is small.
"""

from __future__ import annotations

import contextlib
import threading
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable
from dataclasses import replace
from typing import ClassVar, Final

from clussvc.model.errors import ClusterError
from clussvc.model.facts.fact import Fact
from clussvc.model.facts.replicas.events import CommitRuleRestored
from clussvc.model.facts.replicas.statuses import IsPrimary, merged_remarks
from clussvc.model.facts.serving import CommitsWait
from clussvc.model.resources.data.durability import Durability
from clussvc.model.resources.replicas import ReplicaStatus, WalPosition
from clussvc.plugin.masking import head
from clussvc.plugin.replication.alerts import ReplicaAlerts
from clussvc.plugin.sdk.errors import describe_error
from clussvc.plugin.sdk.property_bag import plain_text
from clussvc.plugin.types.base import Copies, Resource
from clussvc.state.replication.acknowledgers import Acknowledgers
from clussvc.state.replication.backlog import Backlogs
from clussvc.state.replication.commit_wait import CommitWatch
from clussvc.state.replication.durability import CommitRule, SyncSet, commit_rule, eligible, next_step
from clussvc.state.replication.replica_lag import Observation, ReplicationProgress, ReplicaTracker
from clussvc.state.replication.statuses import replica_statuses
from clussvc.state.replication.sync_set import Names, ReplicationView
from clussvc.system.syscalls import monotonic_ms

POLL_INTERVAL_S: Final = 0.2
FAST_POLL_INTERVAL_S: Final = 0.03
FAST_POLL_PERIOD_S: Final = 1.0
"""Poll faster for this long after a promotion, because commits wait until the replicas are known."""
STATUS_INTERVAL_S: Final = 5.0
REPLAY_LATE_MS: Final = 3_000
"""A replica that has not replayed what was written this long ago ranks below the others."""
RECORD_EVERY_S: Final = 1.0
"""How often a new position is written to the Raft log."""
LAST_RECORD_TIMEOUT_S: Final = 0.3
COMMITS_KEY: Final = "commits"
REMARKS_LENGTH_MAX: Final = 350


def recorded_set(copies: Copies) -> SyncSet:
    """Return the synchronous set with its read quorum."""
    return SyncSet(nodes=copies.nodes, read_quorum=copies.history.read_quorum)


def _bounded_remark(remark: str) -> str:
    return remark if isinstance(remark, Fact) else head(plain_text(remark), REMARKS_LENGTH_MAX)


class SyncSetKeeper(ABC):
    """Keeps the synchronous set for one term. The server must acknowledge no commit until ``start``."""

    compares_replicas: ClassVar[bool] = False
    """Whether a promotion compares the replicas of a read quorum, which quorum commit needs."""
    writes_markers: ClassVar[bool] = False
    """Whether ``write_marker`` is implemented. Otherwise a replica of an idle server passes its probation untested."""
    replay_advice: ClassVar[str] = "Check the server and the long queries there"
    """What to do about a replica that does not replay."""

    def __init__(
        self, resource: Resource, copies: Copies, on_deposed: Callable[[str], None], *, acknowledgers_max: int = 0
    ) -> None:
        """``on_deposed`` is called with the reason when the Raft log no longer accepts this node as the primary."""
        self._timeline = 0
        """The timeline of this primary, if the service has timelines."""
        self._resource = resource
        self._me = resource.node_name
        self._term = copies.term
        self._agreed = recorded_set(copies)
        self._proposed: SyncSet | None = None
        self._is_answered = False
        """Whether the previous step was a proposal that the log has answered."""
        self._followers = ReplicaTracker(now_ms=monotonic_ms(), down=copies.down)
        self._invited_ms = 0
        """The common time from which the replicas could connect."""
        self._acknowledgers = Acknowledgers(acknowledgers_max) if acknowledgers_max else None
        self._spares: Names = frozenset()
        """The replicas that could be in sync, but for the limit on acknowledgers."""
        self._on_deposed = on_deposed
        self._mode = self.mode
        """The mode as of the current poll."""
        self._rule = CommitRule()
        self._has_set_rule = False
        """Whether the last change of the rule has completed."""
        self._mark: int | None = None
        """The primary's position at the first poll under the rule."""
        self._was_bypassed = False
        """Whether the rule was changed from outside, and the replicas have not been compared with the mark since."""
        self._distrusted: Names = frozenset()
        """The in-sync replicas that may lack commits for that reason, until they have left the set."""
        self._progress = ReplicationProgress()
        self._replay: dict[str, tuple[int, int]] = {}
        self._backlogs = Backlogs()
        self._commits = CommitWatch(monotonic_ms())
        self._alerts = ReplicaAlerts(resource)
        self._statuses: list[ReplicaStatus] = []
        self._recorded: WalPosition | None = None
        self._status_at_s = self._record_at_s = 0.0
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._run, name="sync set keeper", daemon=True)
        self._last_warning = ""
        self._finishing = self._replicas_connecting = False
        self._interrupted = False
        """Whether the lease was lost since the current poll began."""

    # --- The server's part ----------------------------------------------------------------------------------------

    @abstractmethod
    def observe_replicas(self) -> Observation:
        """See ``ReplicaType.observe_replicas``."""

    @abstractmethod
    def set_commit_rule(self, rule: CommitRule) -> None:
        """See ``ReplicaType.set_commit_rule``."""

    def primary_remarks(self) -> Iterable[str]:
        """See ``ReplicaType.primary_remarks``."""
        return ()

    def write_marker(self) -> None:  # noqa: B027 -- optional
        """Write something without waiting, so that a replica on probation has something to acknowledge."""

    def maintain(self, *, is_status_due: bool) -> None:  # noqa: B027 -- optional
        """Do the server's own periodic work after a poll."""

    def floor(self) -> WalPosition | None:
        """Return the position that all in-sync nodes have reached, for the replicated log."""
        return None

    # --- The primary resource's part ------------------------------------------------------------------------------

    @property
    def mode(self) -> Durability:
        """The configured mode. Commits wait for all replicas if a promotion does not compare them."""
        mode = Durability.of(self._resource.properties)
        return mode if self.compares_replicas else replace(mode, count=0)

    @property
    def in_sync(self) -> Names:
        """The nodes of the synchronous set, as the Raft log has it."""
        return self._agreed.nodes

    @property
    def has_sync_standby(self) -> bool:
        """Whether another replica is in sync."""
        return len(self._agreed.nodes) > 1

    def apply_recorded_rule(self) -> None:
        """Make commits wait for the synchronous set."""
        self._require(commit_rule(self._mode, self._counted, self._agreed, self._proposed))

    def start(self) -> None:
        """Start the keeper's thread, after ``apply_recorded_rule``."""
        self._followers.restart_clock(monotonic_ms())  # No replica could connect before now.
        self._invited_ms = self._resource.common_time_ms
        # Clients cannot commit until the first poll finds the replicas, even if the resource is online by then.
        self._commits = CommitWatch(monotonic_ms())
        self._report_commits(Observation(written=0))
        self._thread.start()

    def stop(self) -> None:
        """Stop the keeper. A step in progress may still complete."""
        self._stopping.set()

    def finish(self) -> None:
        """Stop the keeper after recording the last position, before a clean shutdown."""
        self._finishing = True
        self.stop()
        if self._thread.is_alive():
            self._thread.join(LAST_RECORD_TIMEOUT_S)

    def note_suspension(self) -> None:
        """Record that the server is about to be frozen."""
        self._interrupted = True

    # --- The loop -------------------------------------------------------------------------------------------------

    def _run(self) -> None:
        pause_s, fast_until_s = 0.0, time.monotonic() + FAST_POLL_PERIOD_S
        while not self._stopping.wait(pause_s):
            if not self._may_act():
                pause_s, self._interrupted = FAST_POLL_INTERVAL_S, True
                continue
            if self._interrupted:
                # The replicas get their usual time to reappear, from now on.
                self._followers, self._interrupted = ReplicaTracker(now_ms=monotonic_ms()), False
                self._invited_ms = self._resource.common_time_ms
                self._status_at_s, self._recorded = 0.0, None
                self._commits = CommitWatch(monotonic_ms())
                fast_until_s = time.monotonic() + FAST_POLL_PERIOD_S
            try:
                pause_s = 0.0 if self.step() else self._poll_interval_s(fast_until_s)
                # Leave the processor to the replicas for which the first commits wait.
                if time.monotonic() > fast_until_s or not self._replicas_connecting:
                    self._do_periodic_work(is_idle=bool(pause_s))
                self._last_warning = ""
            except ClusterError as error:
                pause_s = POLL_INTERVAL_S
                if self._interrupted or not self._may_act():
                    pause_s = 0.0
                    continue
                if error.code == "copies-refused":
                    if not self._stopping.is_set():
                        self._on_deposed(error.message)
                    return
                self._warn_once(error.message)
            except Exception as error:  # noqa: BLE001 -- without this thread, the loss of a replica blocks all commits
                pause_s = POLL_INTERVAL_S
                self._warn_once(describe_error(error))
        if self._finishing:
            with contextlib.suppress(ClusterError):
                self.observe_replicas()
                self._report()

    def _poll_interval_s(self, fast_until_s: float) -> float:
        is_joining = bool(self._rule.count and self._rule.replicas - self._agreed.nodes)
        is_overdue = self._followers.is_overdue(self._rule.replicas, monotonic_ms())
        is_urgent = time.monotonic() <= fast_until_s or is_joining or is_overdue
        return FAST_POLL_INTERVAL_S if is_urgent else POLL_INTERVAL_S

    def _may_act(self) -> bool:
        return self._resource.may_serve and not self._resource.suspended

    def _do_periodic_work(self, *, is_idle: bool) -> None:
        if is_idle and self._progress.on_probation:
            self.write_marker()
        is_status_due = is_idle and time.monotonic() >= self._status_at_s
        if is_status_due:
            self._status_at_s = time.monotonic() + STATUS_INTERVAL_S
        self.maintain(is_status_due=is_status_due)
        if is_status_due:
            self._report_status()
        if time.monotonic() >= self._record_at_s:
            self._record_at_s = time.monotonic() + RECORD_EVERY_S
            if self.floor() != self._recorded:
                self._report()

    def _warn_once(self, message: str) -> None:
        if message != self._last_warning and not self._stopping.is_set():
            self._resource.log_warning(f"managing the replicas: {message}")
        self._last_warning = message

    def _report_status(self) -> None:
        wall_ms = time.time_ns() // 1_000_000
        due = self._progress.written_by(wall_ms - REPLAY_LATE_MS)
        statuses = replica_statuses(
            self._me,
            self._role(),
            self._progress,
            in_sync=() if self._mode.asynchronous else self._agreed.nodes,
            late={node: replayed for node, (_, replayed) in self._replay.items() if replayed < due},
            excluded=self._alerts.excluded,
            backlog_ms=self._backlogs.of,
            wall_ms=wall_ms,
        )
        self._statuses = list(statuses)
        self._report()
        self._alerts.check_replay(self._replay, self.replay_advice, monotonic_ms())

    def _role(self) -> IsPrimary:
        remarks = merged_remarks(self.primary_remarks())
        return IsPrimary(
            timeline=self._timeline,
            synchronous_count=self._mode.count,
            strict=self._mode.strict,
            asynchronous=self._mode.asynchronous,
            remarks=tuple(map(_bounded_remark, remarks)),
        )

    def _report(self) -> None:
        self._recorded = self.floor()
        self._resource.tell_standings(self._statuses, position=self._recorded, term=self._term)

    @property
    def _counted(self) -> Names:
        """The replicas that are in the synchronous set, or may be."""
        return (self._agreed.nodes | (self._proposed or self._agreed).nodes) - {self._me}

    def step(self) -> bool:
        """Poll the server and carry out one step. Return whether there was one."""
        was_answered, self._is_answered = self._is_answered, False
        observed = self.observe_replicas()
        if self._interrupted:
            return True  # The observation may be from before the suspension.
        self._report_commits(observed)
        if (wanted := (self.mode, self._resource.excluded_nodes)) != (self._mode, self._alerts.excluded):
            (self._mode, self._alerts.excluded), self._status_at_s = wanted, 0.0
        if self._has_set_rule and not observed.has_rule and self._rule.count:
            self._was_bypassed = True
            self._resource.report_event(CommitRuleRestored())
        if not (self._has_set_rule and observed.has_rule):
            self.apply_recorded_rule()
            return True
        step = next_step(self._me, self._mode, self._agreed, self._proposed, self._rule, self._view(observed))
        if isinstance(step, CommitRule):
            if self._acknowledgers is not None and not self._mode.strict:
                step = self._acknowledgers.postpone(step, self._rule, self._counted)
                if step == self._rule:
                    return False
            newcomers = step.replicas - self._rule.replicas - self._counted
            is_relaxed = 0 < step.count < self._rule.count
            self._require(step)
            if is_relaxed:
                self.write_marker()  # PostgreSQL releases the waiting commits only at the next reply of a replica.
            if self._acknowledgers is not None:
                self._acknowledgers.invite(newcomers, monotonic_ms())
        elif step is not None:
            if self._proposed is None and len(step.nodes) == 1 < len(self._agreed.nodes) and not was_answered:
                # A primary that receives nothing can still send. It must not remove its last possible successor.
                step = self._agreed
            self._proposed = step
            read_quorum = step.read_quorum if self.compares_replicas else 0
            answer = self._resource.tell_copies(step.nodes, term=self._term, read_quorum=read_quorum)
            self._agreed, self._proposed, self._status_at_s = recorded_set(answer), None, 0.0
            self._is_answered = True
        return step is not None

    def _report_commits(self, observed: Observation) -> None:
        """Count the time in which commits wait for a replica as downtime."""
        now_ms = monotonic_ms()
        blocked = self._commits.poll(self._rule, observed, now_ms)
        if self._stopping.is_set():
            return
        if blocked is None:
            self._resource.report_serving(COMMITS_KEY, "")
            return
        self._resource.report_serving(
            COMMITS_KEY,
            CommitsWait(replicas=blocked.replicas),
            at_least_ms=now_ms - blocked.latest_ms,
            at_most_ms=now_ms - blocked.earliest_ms,
        )

    def _view(self, observed: Observation) -> ReplicationView:
        """Classify the replicas after a poll, and report their incidents."""
        now_ms, names = monotonic_ms(), {replica.name for replica in observed.replicas}
        self._replicas_connecting = bool(names or observed.connecting) and not self._rule.replicas <= names
        if names != self._progress.connected:
            self._status_at_s = 0.0  # A rolling restart waits for this status.
        self._progress.sample(observed.written, observed.replicas, time.time_ns() // 1_000_000)
        if self._acknowledgers is not None:
            self._progress.discount_backlogs(self._counted)
        self._replay = {
            replica.name: (replica.confirmed, replica.replayed)
            for replica in observed.replicas
            if replica.replayed is not None
        }
        self._backlogs.sample(self._replay, now_ms)
        if self._mark is None:
            self._mark = observed.written
        if self._was_bypassed:
            complete = {replica.name for replica in observed.replicas if replica.confirmed >= self._mark}
            self._distrusted, self._was_bypassed = self._counted - complete, False
        self._distrusted &= self._counted
        if self._acknowledgers is not None:
            observed = self._acknowledgers.adjust(observed, self._rule, now_ms)
        waits = self._resource.waits
        seen = self._followers.evaluate(
            now_ms=now_ms,
            required=self._rule.replicas,
            agreed=self._agreed.nodes,
            connected=observed.replicas,
            connecting=observed.connecting,
            written=observed.written,
            mark=self._mark,
            stalled_ms=self._mode.stalled_ms(waits),
            had_time_to_connect=self._resource.common_time_ms - self._invited_ms > waits.connect_ms,
            down=self._resource.down_nodes,
            lag_bytes_max=self._mode.lag_bytes_max,
            can_test=self.writes_markers,
        )
        self._progress.stalled = seen.lost & self._progress.connected
        view = eligible(self._mode, seen, self._distrusted.union(self._alerts.excluded))
        self._progress.on_probation = view.on_probation
        if self._acknowledgers is not None:
            streaming, view = view.streaming, self._acknowledgers.restrict(view, self._counted)
            if streaming - view.streaming != self._spares:
                self._spares, self._status_at_s = streaming - view.streaming, 0.0
        self._alerts.check_sync(self._progress, self._agreed.nodes | self._spares, self._timeline, now_ms)
        self._alerts.check_commits(self._rule.count - len(self._rule.replicas), now_ms)
        return view

    def _require(self, rule: CommitRule) -> None:
        """Make every commit follow this rule, and return when that is effective."""
        self._has_set_rule, self._mark = False, None
        self.set_commit_rule(rule)
        self._has_set_rule, self._rule = True, rule
