"""One resource on the node that owns it: its state, and what each report and command makes of it.

```
            bring online              online
  OFFLINE ---------------> ONLINE ---------------> ONLINE
     ^                     PENDING                    |  take offline
     |  offline               | failed    failed      v
     +------------------------+---> FAILED <----- OFFLINE
     |       terminated, restart      |           PENDING
     +--------------------------------+              | offline
     +-----------------------------------------------+
```

A FAILED resource is *dirty* until the monitor has terminated it; only then may it be restarted, and only then does it
count as stopped when its group is released. Failures are judged at once (the restart policy), carried out when the
dependents are down, the resource is terminated, and the pause before its next start is over.

Invariant: ``state`` is OFFLINE, or FAILED without ``dirty``, exactly when nothing of the resource can be running.
"""

from __future__ import annotations

from dataclasses import dataclass, field

from clussvc.model.config import Resource
from clussvc.model.monitoring import ResourceReported
from clussvc.model.states import ResourceState, StateChangeReason
from clussvc.resources import restart_policy
from clussvc.resources.restart_policy import Streak, Verdict

TERMINATE_AGAIN_MS = 5_000
"""Pause before a resource that could not be terminated is terminated again. Until it is gone its group stays where it
is, and nothing above it starts (rule R1)."""

TOLD_PAUSE_MS = 1_000
"""Nobody notices a shorter pause before a restart."""

PROOF_MS = 5_000
"""A new or changed resource is proven once it has been online this long. A program that exits sooner did not start."""

DETAIL_LENGTH_MAX = 300
"""Characters of a failure's text that are kept; it travels through the log."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Failure:
    """One failure: what failed, what the restart policy made of it, and when, on this node's clock."""

    detail: str
    because: str
    at_ms: int


@dataclass(slots=True)
class LocalResource:
    """The owner's knowledge of one resource; lives as long as the ownership epoch."""

    epoch: int
    """The epoch under which the last command was given; reports of another one are old."""
    online_ticket: int
    fail_ticket: int
    start_reason: StateChangeReason = StateChangeReason.UNKNOWN
    """Why it is brought online when that comes next."""
    monitor: str = ""
    """The name of the monitor in which it was started last."""
    state: ResourceState = ResourceState.OFFLINE
    detail: str = ""
    dirty: bool = False
    """FAILED and not terminated yet."""
    terminating: bool = False
    terminate_again_ms: int | None = None
    """It could not be terminated; when to try again."""
    stays_failed: bool = False
    """The restart policy gave up; only a command, a retry period or another node changes that."""
    wants_failover: str = ""
    """Why the group should fail over; empty once the coordinator knows, or if it should not."""
    escalated: str = ""
    """The same, for as long as the resource stays failed."""
    retry_at_ms: int | None = None
    """When a resource that stays failed is tried again."""
    start_at_ms: int | None = None
    """When a resource that failed is restarted, if it has to wait for that."""
    outdated: bool = False
    """Something about it was changed since it was started last."""
    online_since_ms: int = 0
    streak: Streak = field(default_factory=Streak)
    """Shared by all that this node knows of the resource, whatever the epoch."""
    last_failure: str = ""
    untold: list[Failure] = field(default_factory=list)
    """Failures that the owner has not fetched yet; it does so after every input."""
    restarts_ms: list[int] = field(default_factory=list)
    unproven: bool = False
    """It has not run with its present values yet; for this and the following, see :mod:`clussvc.groups.unproven`."""
    change: int = 0
    """The latest value of ``Resource.unproven`` that was seen."""
    change_told: int = 0
    """The latest change that was reported as proven."""
    changed_running_ms: int | None = None
    """When it was changed during its current run."""
    was_changed_running: bool = False
    joined_running: bool | None = None
    """Whether something else in the group was online when it was to be started; None: it was not to be yet."""

    @property
    def stopped(self) -> bool:
        """Nothing of it can be running."""
        return self.state is ResourceState.OFFLINE or (self.state is ResourceState.FAILED and not self.dirty)

    @property
    def told(self) -> tuple[ResourceState, str]:
        """The state and the detail that everybody is told. What waits for its restart is on its way."""
        if self.state is ResourceState.OFFLINE and self.start_at_ms is not None:
            return ResourceState.ONLINE_PENDING, f"it failed and is about to be restarted: {self.last_failure}"
        return self.state, self.detail if self.state is ResourceState.FAILED else ""

    def begin_online(self, epoch: int) -> None:
        """The monitor is being told to bring it online."""
        assert self.state is ResourceState.OFFLINE, self.state
        self.epoch, self.start_at_ms, self.outdated = epoch, None, False
        self.changed_running_ms = None
        self.state, self.detail = ResourceState.ONLINE_PENDING, ""

    def begin_offline(self, epoch: int) -> None:
        """The monitor is being told to take it offline. That run ends without a failure, and so does a row of them."""
        assert self.state is ResourceState.ONLINE, self.state
        self.streak.failures = 0
        self.epoch = epoch
        self.state, self.detail = ResourceState.OFFLINE_PENDING, ""

    def begin_terminate(self, epoch: int) -> None:
        """The monitor is being told to terminate it; a FAILED resource stays FAILED while that runs."""
        self.epoch = epoch
        self.terminating, self.terminate_again_ms = True, None
        if self.state is not ResourceState.FAILED:
            self.state = ResourceState.OFFLINE_PENDING

    def take_report(self, report: ResourceReported, resource: Resource, now_ms: int, *, alone: bool = False) -> None:
        """Take in a report of the monitor. ``alone``: a failed start must not make the group fail over."""
        if report.epoch != self.epoch:
            return
        match report.state:
            case ResourceState.ONLINE if self.state is ResourceState.ONLINE_PENDING:
                self.state, self.detail = ResourceState.ONLINE, report.detail
                self.online_since_ms = now_ms
            case ResourceState.ONLINE_PENDING if self.state is ResourceState.ONLINE_PENDING:
                self.detail = report.detail
            case ResourceState.OFFLINE:
                self._stopped()
            case ResourceState.FAILED:
                if self.state in (ResourceState.ONLINE, ResourceState.ONLINE_PENDING):
                    exited_at_once = report.exited and now_ms - self.online_since_ms < PROOF_MS
                    started = self.state is ResourceState.ONLINE and not exited_at_once
                    if started:
                        self.has_run()
                    self.fail(
                        report.detail, resource, now_ms, terminated=report.terminated, alone=alone and not started
                    )
                elif report.terminated:
                    # It failed while it was being stopped; what matters is that it is gone.
                    self._stopped()
                elif self.terminating or self.state is ResourceState.OFFLINE_PENDING:
                    self.termination_failed(report.detail, now_ms)
            case _:
                pass

    def has_run(self) -> None:
        """A run that had begun successfully ends. That proves the values with which it was started."""
        self.unproven = self.unproven and self.changed_running_ms is not None

    def fail(self, detail: str, resource: Resource, now_ms: int, *, terminated: bool, alone: bool = False) -> None:
        """The resource has failed: judge it by its restart policy."""
        detail = detail[:DETAIL_LENGTH_MAX]
        was_online = self.state is ResourceState.ONLINE
        self.start_reason = StateChangeReason.RESTART
        self.streak.fail(now_ms, online_ms=now_ms - self.online_since_ms if was_online else None)
        self.state, self.detail, self.last_failure = ResourceState.FAILED, detail, detail
        self.dirty = not terminated
        self.terminating = False
        decision = restart_policy.decide(
            action=resource.restart_action,
            threshold=resource.restart_threshold,
            period_ms=resource.restart_period_ms,
            restarts_ms=self.restarts_ms,
            now_ms=now_ms,
            alone=alone,
        )
        because = decision.because
        if decision.verdict is Verdict.RESTART:
            self.restarts_ms = [t for t in self.restarts_ms if now_ms - t < resource.restart_period_ms] + [now_ms]
            pause_ms = self.streak.pause_ms
            if pause_ms:
                self.start_at_ms = now_ms + pause_ms
            if pause_ms >= TOLD_PAUSE_MS:
                because = f"{because} after a pause of {round(pause_ms / 1000, 1):g} s"
        else:
            self.stays_failed = True
            self.detail = f"{detail} ({because})" if detail else because
            retry_ms = self.streak.retry_ms(resource.restart_action, resource.retry_period_on_failure_ms)
            self.retry_at_ms = now_ms + retry_ms if retry_ms is not None else None
            if self.outdated and self.streak.failures > 1:
                self.hurry()
            if decision.verdict is Verdict.FAIL_OVER:
                self.wants_failover = f"{resource.name} failed: {detail or 'no detail'}; {because}"
                self.escalated = self.wants_failover
        self.untold.append(Failure(detail=detail, because=because, at_ms=now_ms))
        if not self.dirty:
            self._after_failure()

    def termination_failed(self, detail: str, now_ms: int) -> None:
        """Something of it is left although it was to be stopped; it counts as running, and is terminated again."""
        detail = detail[:DETAIL_LENGTH_MAX]
        if detail != self.detail:
            because = (
                f"it is terminated again every {TERMINATE_AGAIN_MS // 1000} s, and its group stays until it is gone"
            )
            self.untold.append(Failure(detail=detail, because=because, at_ms=now_ms))
        self.state, self.detail, self.dirty = ResourceState.FAILED, detail, True
        self.terminating, self.terminate_again_ms = False, now_ms + TERMINATE_AGAIN_MS

    def begin_anew(self) -> None:
        """Forget all failures; used when an administrator brings it online, and when nobody wants it any more."""
        self.streak.failures = self.streak.retries = 0
        self.start_at_ms = None
        self.try_again()

    def hurry(self) -> None:
        """Something about it was changed, so one that waits for its next trial need not wait for longer than one that
        is restarted. The same holds when the attempt that is under way fails like those before it."""
        self.outdated = True
        if self.retry_at_ms is not None:
            self.retry_at_ms = min(self.retry_at_ms, self.streak.last_ms + self.streak.pause_ms)

    def ask_again(self) -> None:
        """There is a node more that might take the group."""
        if self.stays_failed:
            self.wants_failover = self.escalated

    def try_again(self) -> None:
        """Forget the verdict, but not the failures in a row: it may be restarted as often as before."""
        self.streak.retries += self.stays_failed
        self.restarts_ms.clear()
        self.retry_at_ms = None
        self.wants_failover = self.escalated = ""
        if self.stays_failed:
            self.stays_failed = False
            if self.state is ResourceState.FAILED and not self.dirty:
                self.state, self.detail = ResourceState.OFFLINE, ""

    def _stopped(self) -> None:
        self.dirty = self.terminating = False
        self.terminate_again_ms = None
        if self.state is ResourceState.FAILED:
            self._after_failure()
        else:
            self.state, self.detail = ResourceState.OFFLINE, ""

    def _after_failure(self) -> None:
        if not self.stays_failed:
            self.state, self.detail = ResourceState.OFFLINE, ""
