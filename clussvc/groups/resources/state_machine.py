"""Resource state machine on the owner node: how commands and monitor reports change the state of one resource.

Every state transition in the lifecycle of a resource is decided here.

```
           bring online              online
  OFFLINE --------------> ONLINE  ----------> ONLINE
     ^                    PENDING               |  take offline
     |                       | failed           |------------------> OFFLINE PENDING
     |                       v          failed  |                          |
     +<------------------ FAILED <--------------+                          |
     |  terminated, restart                                        offline |
     +<--------------------------------------------------------------------+
```

A planned stop also takes a resource offline that is still ONLINE PENDING.

A FAILED resource is *dirty* until the monitor has terminated it. Only then may it be restarted, and only then does it
count as stopped when its group is released. The restart policy decides as soon as a failure is reported. The decision
is carried out once the dependents are down, the resource is terminated, and its restart backoff has passed.

Invariant: ``state`` is OFFLINE, or FAILED without ``dirty``, exactly when no part of the resource can be running.
"""

from __future__ import annotations

from dataclasses import dataclass, field, replace

from clussvc.groups.resources import check_policy, restart_policy
from clussvc.groups.resources.restart_policy import RestartBackoff, RestartDecision, RestartVerdict
from clussvc.model.facts.fact import Text
from clussvc.model.facts.resources.causes import Flapping
from clussvc.model.facts.resources.details import CrashLoop, Drained, IdleAlternative, RestartDue, StaysFailed, Waiting
from clussvc.model.facts.resources.failures import cause_of
from clussvc.model.facts.resources.restarts import (
    CheckDoesNotPass,
    MonitorKeepsDying,
    RestartInPlace,
    RestartsExhausted,
    StopRetried,
)
from clussvc.model.facts.resources.sizes import fitted
from clussvc.model.monitor_messages import ResourceReported
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.starts import StartRecord
from clussvc.model.states import ResourceState, StateChangeReason

TERMINATE_RETRY_MS = 5_000
"""Delay before a failed termination (a stop failure) is retried. Until it succeeds, the group stays on this node and no
dependent starts (rule R1).
"""

REPORTED_DELAY_MS_MIN = 1_000
"""Shorter restart delays are not mentioned in messages, since they are not noticeable."""

STABLE_AFTER_MS = 5_000
"""A new or changed resource is *proven* (known to work) after being online this long. A program that exits sooner has
failed to start.
"""

PROBATION_MS_MIN = 2_000
"""A run ends a crash loop once it has lasted twice as long as the previous one, plus this."""

DETAIL_LENGTH_MAX = 300
"""Maximum length of a failure's text, which is stored in the replicated log."""


@dataclass(frozen=True, slots=True, kw_only=True)
class LocalFailure:
    """One failure: its description, the restart policy's decision, and the time on this node's clock."""

    detail: Text
    because: Text
    at_ms: int


@dataclass
class LocalResource:
    """The owner node's state of one resource. It lives for one ownership epoch."""

    epoch: int
    """The epoch of the last command. Reports with another epoch are stale."""
    online_ticket: int
    fail_ticket: int
    start_reason: StateChangeReason = StateChangeReason.UNKNOWN
    """The reason passed to the resource at its next start."""
    monitor: str = ""
    """The name of the monitor in which it was last started."""
    state: ResourceState = ResourceState.OFFLINE
    detail: Text = ""
    dirty: bool = False
    """FAILED and not yet terminated."""
    terminating: bool = False
    terminate_again_ms: int | None = None
    """When to retry after a failed termination."""
    stays_failed: bool = False
    """The restart policy has given up. Only a command, the retry period or a move to another node clears this."""
    wants_failover: Text = ""
    """Why the group should fail over; empty if it should not, or once the coordinator knows."""
    escalated: Text = ""
    """The same reason, kept for as long as the resource stays failed."""
    retry_at_ms: int | None = None
    """When a resource that stays failed is retried."""
    start_at_ms: int | None = None
    """When a failed resource is restarted, if the restart is delayed by the backoff."""
    outdated: bool = False
    """Its settings have changed since it was last started."""
    online_since_ms: int = 0
    streak: RestartBackoff = field(default_factory=RestartBackoff)
    """Restart backoff state. It is shared by all epochs of the resource on this node."""
    last_failure: Text = ""
    untold: list[LocalFailure] = field(default_factory=list)
    """Failures that the group's owner logic has not reported yet; it collects them after every input."""
    restarts_ms: list[int] = field(default_factory=list)
    unproven: bool = False
    """It has not yet run with its current values. See :mod:`clussvc.groups.owner.unproven` for this field and the
    following ones.
    """
    change: int = 0
    """The latest change number that was seen in ``Resource.unproven``."""
    change_told: int = 0
    """The latest change number that was reported as proven."""
    changed_running_ms: int | None = None
    """When the properties were changed during the current run; None if they were not."""
    was_changed_running: bool = False
    joined_running: bool | None = None
    """Whether another resource of the group was online when this one was due to start; None if it was not due yet."""
    check_failure: LocalFailure | None = None
    """The reported failure of a health check that has not passed since (:mod:`.check_policy`)."""
    escalated_ms: int = 0
    """When a health check last requested a failover."""
    lacks_subnet: bool = False
    """Its last start failed because this node is not in its subnet."""
    idle: bool = False
    """It is an alternative that this node does not use (:mod:`clussvc.state.resources.alternatives`)."""
    probation_ms: int = 0
    """In a crash loop: how long the next run must last before it is reported as online. Otherwise 0."""
    start_began_ms: int | None = None
    """When the start began that is being measured."""
    start_record: StartRecord | None = None
    """The result of its latest start."""
    started_ms: int | None = None
    """When its monitor last found it online."""
    stopped_ms: int | None = None
    """When that run failed or began to stop."""

    @property
    def has_drained(self) -> bool:
        """Whether it is going offline, and no longer needs the other resources of its group."""
        return self.state is ResourceState.OFFLINE_PENDING and isinstance(self.detail, Drained)

    @property
    def stopped(self) -> bool:
        """True if no part of the resource can be running."""
        return self.state is ResourceState.OFFLINE or (self.state is ResourceState.FAILED and not self.dirty)

    @property
    def can_stop_cleanly(self) -> bool:
        """True if the resource is online or starting."""
        return self.state in (ResourceState.ONLINE, ResourceState.ONLINE_PENDING)

    @property
    def reported_state(self) -> tuple[ResourceState, str]:
        """The state and detail reported to the cluster. A resource that waits for its restart is ONLINE_PENDING."""
        if self.idle and (self.stopped or (self.lacks_subnet and not self.detail)):
            return ResourceState.OFFLINE, IdleAlternative()
        if self.check_failure and (self.start_at_ms is not None or self.state is ResourceState.ONLINE_PENDING):
            return ResourceState.FAILED, self.check_failure.detail
        if self.state is ResourceState.OFFLINE and self.start_at_ms is not None:
            return ResourceState.ONLINE_PENDING, RestartDue(failure=self.last_failure)
        if self.probation_ms and self.can_stop_cleanly:
            return ResourceState.ONLINE_PENDING, CrashLoop(failure=self.last_failure)
        is_waiting = self.state is ResourceState.ONLINE_PENDING and isinstance(self.detail, Waiting)
        return self.state, self.detail if self.state is ResourceState.FAILED or is_waiting else ""

    def probation_end_ms(self, now_ms: int) -> int | None:
        """Return when the current run ends a crash loop, or None if there is nothing to wait for."""
        if not self.probation_ms or self.state is not ResourceState.ONLINE:
            return None
        if now_ms < self.online_since_ms + self.probation_ms:
            return self.online_since_ms + self.probation_ms
        self.probation_ms = 0
        return None

    def note_exit(self, resource: Resource, *, exited: bool) -> None:
        """Detect a crash loop: a program that has exited soon after its start, and had failed just before that."""
        served_ms = self.streak.served_ms
        failed_elsewhere = any(not failure.ran_again for failure in resource.failures)
        is_loop = (
            exited and served_ms < restart_policy.STABLE_AFTER_MS and (self.streak.failures > 1 or failed_elsewhere)
        )
        self.probation_ms = min(2 * served_ms + PROBATION_MS_MIN, restart_policy.STABLE_AFTER_MS) if is_loop else 0
        if is_loop and self.untold:
            self.untold[-1] = replace(self.untold[-1], detail=CrashLoop(failure=self.untold[-1].detail))

    def inherit_crash_loop(self, resource: Resource) -> None:
        """Continue a crash loop from the previous owner, whose runs took about as long as its failures lie apart."""
        last = resource.failures[-1] if resource.failures else None
        if last is not None and not last.recovered and isinstance(last.detail, CrashLoop):
            run_ms = (last.last_ms - last.first_ms) // max(last.count - 1, 1)
            self.probation_ms = min(2 * run_ms + PROBATION_MS_MIN, restart_policy.STABLE_AFTER_MS)
            self.last_failure = last.detail.failure

    def begin_online(self, epoch: int) -> None:
        """Record that the monitor is told to bring the resource online."""
        assert self.state is ResourceState.OFFLINE, self.state
        if self.start_at_ms is None:
            self._end_check_failure()
        self.epoch, self.start_at_ms, self.outdated = epoch, None, False
        self.changed_running_ms = None
        self.state, self.detail = ResourceState.ONLINE_PENDING, ""

    def begin_offline(self, epoch: int) -> None:
        """Record that the monitor is told to take the resource offline. A clean stop resets the fail count."""
        assert self.can_stop_cleanly, self.state
        if self.state is ResourceState.ONLINE:
            self.streak.failures = 0
        self.epoch, self.probation_ms = epoch, 0
        self.state, self.detail = ResourceState.OFFLINE_PENDING, ""

    def begin_terminate(self, epoch: int) -> None:
        """Record that the monitor is told to terminate the resource. A FAILED resource stays FAILED meanwhile."""
        self.epoch = epoch
        self.terminating, self.terminate_again_ms = True, None
        if self.state is not ResourceState.FAILED:
            self.state = ResourceState.OFFLINE_PENDING

    def handle_report(
        self,
        report: ResourceReported,
        resource: Resource,
        now_ms: int,
        *,
        alone: bool = False,
        spare: bool = False,
        is_check: bool = False,
    ) -> None:
        """Apply a report from the monitor. With ``alone``, a failed start does not make the group fail over. ``spare``
        means that another alternative replaces the resource.
        """
        if report.epoch != self.epoch:
            return
        changed_ms = report.at_ms if 0 < report.at_ms < now_ms else now_ms
        match report.state:
            case ResourceState.ONLINE if self.state is ResourceState.ONLINE_PENDING:
                self.state, self.detail = ResourceState.ONLINE, report.detail
                self.online_since_ms = now_ms
                self.started_ms, self.stopped_ms = changed_ms, None
                self._end_check_failure()
            case ResourceState.ONLINE_PENDING if self.state is ResourceState.ONLINE_PENDING:
                self.detail = fitted(report.detail, DETAIL_LENGTH_MAX)
            case ResourceState.OFFLINE_PENDING if self.state is report.state and isinstance(report.detail, Drained):
                self.detail = report.detail
            case ResourceState.OFFLINE:
                self._stopped()
            case ResourceState.FAILED:
                if self.state in (ResourceState.ONLINE, ResourceState.ONLINE_PENDING):
                    exited_at_once = report.exited and now_ms - self.online_since_ms < STABLE_AFTER_MS
                    started = self.state is ResourceState.ONLINE and not exited_at_once
                    if started:
                        self.mark_stable()
                    self.fail(
                        report.detail,
                        resource,
                        now_ms,
                        terminated=report.terminated,
                        alone=alone and not started,
                        is_check=is_check,
                        spare=spare,
                    )
                    self.date_failure(now_ms, changed_ms)
                elif report.terminated:
                    # It failed while stopping; all that matters is that it is gone.
                    self._stopped()
                elif self.terminating or self.state is ResourceState.OFFLINE_PENDING:
                    self.termination_failed(report.detail, now_ms)
            case _:
                pass

    def date_failure(self, noticed_ms: int, failed_ms: int) -> None:
        """Give the failure that was just recorded the time at which it happened."""
        if self.stopped_ms in (None, noticed_ms):
            self.stopped_ms = failed_ms
        if self.untold and self.untold[-1].at_ms == noticed_ms:
            self.untold[-1] = replace(self.untold[-1], at_ms=failed_ms)

    def note_stop(self, at_ms: int) -> None:
        """Date the end of the current run, unless it has ended already."""
        if self.stopped_ms is None:
            self.stopped_ms = at_ms

    def abandon_start(self, *, terminated: bool) -> None:
        """End the start of an idle alternative. This is not counted as a failure."""
        self.state, self.detail = ResourceState.OFFLINE if terminated else ResourceState.FAILED, ""
        self.idle, self.dirty, self.terminating = True, not terminated, False

    def mark_stable(self) -> None:
        """Mark the resource as proven after a run that started successfully, unless it was changed during that run."""
        self.unproven = self.unproven and self.changed_running_ms is not None

    def fail(
        self,
        detail: str,
        resource: Resource,
        now_ms: int,
        *,
        terminated: bool,
        alone: bool = False,
        spare: bool = False,
        is_check: bool = False,
    ) -> None:
        """Record a failure and apply the restart policy, or that of checks."""
        detail = fitted(detail, DETAIL_LENGTH_MAX)
        self._count_failure(now_ms)
        self._become_failed(detail, terminated=terminated)
        if is_check:
            self._retry_check(resource, now_ms, alone=alone, spare=spare)
        else:
            self._apply_restart_policy(detail, resource, now_ms, alone=alone, spare=spare)
        if not self.dirty:
            self._after_failure()

    def fail_as_victim(self, detail: str, resource: Resource, now_ms: int, *, crashes: int, alone: bool) -> None:
        """Record the crash of a monitor that the resource shares with others. This uses none of its restarts."""
        detail = fitted(detail, DETAIL_LENGTH_MAX)
        decision = restart_policy.decide_for_victim(action=resource.restart_action, crashes=crashes, alone=alone)
        gives_up = decision.verdict is not RestartVerdict.RESTART
        if gives_up:
            self._count_failure(now_ms)
        self._become_failed(detail, terminated=self.stopped)
        if gives_up:
            self._give_up(decision, resource, now_ms, request=MonitorKeepsDying())
        self.untold.append(LocalFailure(detail=detail, because=decision.because, at_ms=now_ms))
        self.note_stop(now_ms)

    def _count_failure(self, now_ms: int) -> None:
        was_online = self.state is ResourceState.ONLINE
        self.streak.fail(now_ms, online_ms=now_ms - self.online_since_ms if was_online else None)

    def _become_failed(self, detail: str, *, terminated: bool) -> None:
        self.start_reason = StateChangeReason.RESTART
        self.state, self.detail, self.last_failure = ResourceState.FAILED, detail, detail
        self.dirty = not terminated
        self.terminating = False

    def _give_up(self, decision: RestartDecision, resource: Resource, now_ms: int, *, request: str) -> None:
        """Stay failed until the retry. ``request`` is the reason of the failover, if the decision asks for one."""
        self.stays_failed = True
        self.detail = StaysFailed(failure=self.last_failure, decision=decision.because)
        retry_ms = self.streak.retry_ms(resource.restart_action, resource.retry_period_on_failure_ms)
        self.retry_at_ms = now_ms + retry_ms if retry_ms is not None else None
        if self.outdated and self.streak.failures > 1:
            self.shorten_retry()
        if decision.verdict is RestartVerdict.FAIL_OVER:
            self.wants_failover = self.escalated = request

    def _apply_restart_policy(self, detail: str, resource: Resource, now_ms: int, *, alone: bool, spare: bool) -> None:
        decision = restart_policy.decide(
            action=resource.restart_action,
            threshold=resource.restart_threshold,
            period_ms=resource.restart_period_ms,
            restarts_ms=self.restarts_ms,
            now_ms=now_ms,
            alone=alone,
            spare=spare,
        )
        because = decision.because
        if decision.verdict is RestartVerdict.RESTART:
            self.restarts_ms = [t for t in self.restarts_ms if now_ms - t < resource.restart_period_ms] + [now_ms]
            pause_ms = self.streak.delay_ms
            if pause_ms:
                self.start_at_ms = now_ms + pause_ms
            if pause_ms >= REPORTED_DELAY_MS_MIN and isinstance(because, RestartInPlace):
                because = because.with_fields(pause_ms=pause_ms)
        else:
            self._give_up(decision, resource, now_ms, request=RestartsExhausted(resource=resource.name))
        self.untold.append(LocalFailure(detail=detail, because=because, at_ms=now_ms))

    def _retry_check(self, resource: Resource, now_ms: int, *, alone: bool, spare: bool) -> None:
        """Schedule the next attempt of a health check. Only the first of consecutive failures is recorded."""
        decision, known = check_policy.decide(resource, alone=alone, spare=spare), self.check_failure
        detail, pause_ms = cause_of(self.detail), check_policy.interval_ms(resource)
        if known is None:
            self.restarts_ms = [*self.restarts_ms, now_ms][-check_policy.FLAPS :]
            if check_policy.is_flapping(self.restarts_ms, now_ms):
                detail, pause_ms = Flapping(error=detail), max(pause_ms, check_policy.FLAP_HOLD_MS)
        failure = LocalFailure(detail=detail, because=decision.because, at_ms=now_ms)
        if known is None:
            self.check_failure = failure
            self.untold.append(failure)
        elif now_ms >= known.at_ms + check_policy.NEW_CAUSE_AFTER_MS:
            self.check_failure = known if check_policy.is_same_cause(known.detail, detail) else failure
        self.start_at_ms = now_ms + pause_ms
        due = not self.escalated or now_ms >= self.escalated_ms + check_policy.FAILOVER_AGAIN_MS
        if decision.verdict is RestartVerdict.FAIL_OVER and due:
            self.wants_failover = self.escalated = CheckDoesNotPass(resource=resource.name)
            self.escalated_ms = now_ms

    def _end_check_failure(self) -> None:
        if self.check_failure is not None:
            self.check_failure, self.wants_failover, self.escalated = None, "", ""

    def await_restarted_program(self, *, may_fail_over: bool) -> None:
        """Let a failed check start afresh, with its start period, once the program that it checks has restarted."""
        self.start_at_ms = self.check_failure = None
        self.start_reason = StateChangeReason.DEPENDENCY
        if not may_fail_over:
            self.wants_failover = self.escalated = ""

    def restart_after_ignored_failure(self, detail: str) -> None:
        """Terminate and restart a resource that has failed in maintenance mode. This is not counted as a failure."""
        if self.state is ResourceState.ONLINE:
            self.state, self.detail, self.dirty = ResourceState.FAILED, fitted(detail, DETAIL_LENGTH_MAX), True

    def termination_failed(self, detail: str, now_ms: int) -> None:
        """Record a stop failure. The resource counts as running, and termination is retried."""
        detail = fitted(detail, DETAIL_LENGTH_MAX)
        if detail != self.detail:
            because = StopRetried(interval_ms=TERMINATE_RETRY_MS)
            self.untold.append(LocalFailure(detail=detail, because=because, at_ms=now_ms))
        self.state, self.detail, self.dirty = ResourceState.FAILED, detail, True
        self.check_failure = None
        self.terminating, self.terminate_again_ms = False, now_ms + TERMINATE_RETRY_MS

    def reset_failures(self) -> None:
        """Forget all failures. Used when an administrator brings the resource online, and when it is no
        longer wanted.
        """
        self.streak.failures = self.streak.retries = 0
        self.start_at_ms = self.check_failure = None
        self.allow_restart()

    def shorten_retry(self) -> None:
        """Retry soon after a change of settings: wait no longer than the restart backoff.

        This also applies if the attempt in progress fails like the previous ones.
        """
        self.outdated, self.probation_ms = True, 0
        if self.check_failure is not None:
            self.reset_failures()
        if self.retry_at_ms is not None:
            self.retry_at_ms = min(self.retry_at_ms, self.streak.last_ms + self.streak.delay_ms)

    def request_failover_again(self) -> None:
        """Request the failover again, because another node may now be able to take the group."""
        if self.stays_failed or (self.check_failure and self.reported_state[0] is ResourceState.FAILED):
            self.wants_failover = self.escalated

    def allow_restart(self) -> None:
        """Clear the decision to give up and restore the full number of restarts. The fail count is kept."""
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
