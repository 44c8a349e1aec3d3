"""Decides whether restarted instances are healthy: ready for long enough, without a failure, and with passed checks."""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Final

from clussvc import api
from clussvc.api.engine import waits
from clussvc.api.engine.cluster import Failed
from clussvc.api.engine.rolling.instances import Instance, Place, Rollout
from clussvc.api.engine.rolling.state import ROLLOUT, including
from clussvc.api.engine.run import Run
from clussvc.model.facts.resources.reports import FailureReport, split_output
from clussvc.model.objects.groups import configured_name
from clussvc.model.suggestions import command
from clussvc.model.win32 import Win32

GRACE_S: Final = 1.0
"""For this long after the restart of a failing instance, a reported failure may still be one of its previous run."""
RECHECK_S: Final = 0.5
"""The pause after an instance has failed a check on request."""
PAUSE_PER_INSTANCE_S: Final = 0.001
"""Keeps the polls of thousands of groups from occupying the service."""
COUNTDOWN_S: Final = 300
"""A long watch reports its remaining time this often, so that it does not count as stalled."""
LATE_S: Final = 60.0
"""After this long, a watch names the instance that is not ready."""
UNHEALTHY: Final = "instance-unhealthy"
_RELAPSED: Final = "became unhealthy after it was replaced"

Poll = Callable[[], Sequence[Instance]]


def await_healthy(
    run: Run,
    rollout: Rollout,
    poll: Poll,
    healthy_s: float,
    known_failures: Mapping[str, int],
    was_failing: bool = False,
) -> dict[str, int]:
    """Wait until the polled instances have been ready for that long, and have then passed their checks.

    Raises Failed as soon as one fails. ``known_failures`` and the result have the time of each one's last failure.
    """
    watch = _Watch(run, rollout, healthy_s, known_failures)
    instances = watch.await_ready(poll, GRACE_S if was_failing else 0)
    first_check_s = run.now_s()
    while True:
        failures = _check_now(run, rollout, instances)
        if failures:
            run.sleep(RECHECK_S)
        watch.require_no_failure(poll())
        if not failures:
            return watch.known_failures
        failed = next(instance for instance in instances if instance.group in failures)
        if rollout.is_overdue(run.now_s() - first_check_s):
            raise unhealthy(run, failed, "did not pass its checks", failures[failed.group])
        _report_failed_check(run, failed)
        instances = watch.await_ready(poll, 0)


def confirm_passed(run: Run, rollout: Rollout, other_than: str = "") -> None:
    """Check the instances that have passed once more. Raises Failed.

    If an attempt has failed, wait until the check either passes again or fails the instance.
    """
    if not ROLLOUT.load(run).passed.keys() - {other_than}:
        return
    began_s = run.now_s()
    while True:
        passed = require_still_healthy(run, rollout.instances(run), other_than)
        if not passed:
            return
        doubts = {instance.group: instance.doubt for instance in passed if instance.doubt}
        if not doubts:
            doubts = _check_now(run, rollout, passed)
        require_still_healthy(run, rollout.instances(run), other_than)  # One may have failed during the check.
        if not doubts:
            return
        doubtful = next(instance for instance in passed if instance.group in doubts)
        if rollout.is_overdue(run.now_s() - began_s):
            raise unhealthy(run, doubtful, _RELAPSED, doubts[doubtful.group])
        _report_failed_check(run, doubtful)
        run.sleep(RECHECK_S)


def require_still_healthy(run: Run, instances: Sequence[Instance], other_than: str) -> list[Instance]:
    """Return those of the instances that have passed their trial. Raises Failed if one has failed since."""
    known_failures = ROLLOUT.load(run).passed
    passed = [instance for instance in instances if instance.group in known_failures and instance.group != other_than]
    for instance in passed:
        cause = _failure_since(instance, known_failures[instance.group])
        if cause:
            raise unhealthy(run, instance, _RELAPSED, cause)
    return passed


def unhealthy(run: Run, instance: Instance, problem: str, cause: str, status: int = Win32.RESOURCE_FAILED) -> Failed:
    """Remember that the instance is broken, and return the failure."""
    state = ROLLOUT.load(run)
    ROLLOUT.save(run, replace(state, broken=including(state.broken, instance.group)))
    error, output = split_output(cause)
    logs = command("logs", configured_name(instance.group))
    report = FailureReport(
        error=f"{instance.label} {problem}. {error.rstrip('.')}.",
        output=output,
        next_step=f"For the full output, run: {logs}",
    )
    return Failed(status, report, UNHEALTHY)


def _failure_since(instance: Instance, known_ms: int) -> str:
    if instance.failed_ms > known_ms:
        return instance.failure
    return instance.fault or instance.failed_check


def _report_failed_check(run: Run, instance: Instance) -> None:
    run.progress(f"{instance.label} has not passed its last check. Waiting for the next ones...")


def _check_now(run: Run, rollout: Rollout, instances: Sequence[Instance]) -> dict[str, str]:
    """Run the checks of these instances now, and return the reason for each that does not pass."""
    began_s = run.now_s()
    query = api.deployment.check([instance.group for instance in instances], run.new_id())
    while True:
        results = run.call(query)
        if results["failures"] or not results["pending"]:
            return results["failures"]
        if rollout.is_overdue(run.now_s() - began_s):
            return dict.fromkeys(results["pending"], "Its check has not ended")
        run.sleep(max(waits.PAUSE_S, PAUSE_PER_INSTANCE_S * len(instances)))


class _Watch:
    """Observes instances from their start until they have been ready for ``healthy_s``."""

    def __init__(self, run: Run, rollout: Rollout, healthy_s: float, known_failures: Mapping[str, int]) -> None:
        self._run = run
        self._rollout = rollout
        self._healthy_s = healthy_s
        self.known_failures = dict(known_failures)
        self._reported: tuple[Place, str] | None = None
        self._started: set[Place] = set()
        self._ready_since_s: dict[Place, float] = {}

    def await_ready(self, poll: Poll, grace_s: float) -> Sequence[Instance]:
        """Return the instances once all have been ready for long enough, without a failed attempt of a check."""
        began_s = self._run.now_s()
        stopped_s = began_s
        self._ready_since_s = {}
        while True:
            instances = poll()
            now_s = self._run.now_s()
            if now_s - began_s < grace_s:
                self._accept_failures(instances)
            else:
                self.require_no_failure(instances)
            self._note_readiness(instances, now_s)
            left_s = max(self._ready_since_s.values(), default=now_s) + self._healthy_s - now_s
            late = [instance for instance in instances if self._is_late(instance, left_s)]
            if instances and not late:
                if left_s <= 0:
                    self.known_failures = {instance.group: instance.failed_ms for instance in instances}
                    return instances
                self._report_watch(instances, left_s)
                pause_s = min(left_s, waits.pause_s(self._healthy_s))
            else:
                if any(instance.stopping for instance in instances):
                    stopped_s = now_s
                    self._require_in_time(late, now_s - began_s, self._rollout.stop_limit_s)
                else:
                    self._require_in_time(late, now_s - stopped_s, self._rollout.limit_s)
                if late and now_s - began_s >= LATE_S:
                    self._report_late(late[0])
                pause_s = waits.pause_s(now_s - began_s)
            self._run.sleep(max(pause_s, PAUSE_PER_INSTANCE_S * len(instances)))

    def require_no_failure(self, instances: Sequence[Instance]) -> None:
        """Raise Failed if an instance has a new failure, or has stopped by itself."""
        for instance in instances:
            had_started = instance.place in self._started
            problem = "did not stay healthy after its start" if had_started else "failed to start"
            if instance.fault or instance.failed_ms > self.known_failures.get(instance.group, 0):
                raise unhealthy(self._run, instance, problem, instance.fault or instance.failure)
            if had_started and not instance.ready and not instance.stopping:
                raise unhealthy(self._run, instance, problem, self._reason(instance))

    def _accept_failures(self, instances: Sequence[Instance]) -> None:
        for instance in instances:
            if self.known_failures.get(instance.group) != instance.failed_ms:
                self.known_failures[instance.group] = instance.failed_ms
                self._ready_since_s = {}

    def _note_readiness(self, instances: Sequence[Instance], now_s: float) -> None:
        started = [instance for instance in instances if instance.ready]
        ready = [instance.place for instance in started if not instance.doubt and not instance.fault]
        self._started = {instance.place for instance in started}
        self._ready_since_s = {place: self._ready_since_s.get(place, now_s) for place in ready}

    def _is_late(self, instance: Instance, left_s: float) -> bool:
        """The load balancers of an instance need to be online only at the end of the watch."""
        return instance.place not in self._ready_since_s or (left_s <= 0 and not instance.online)

    def _report_watch(self, instances: Sequence[Instance], left_s: float) -> None:
        if self._healthy_s >= 1:
            nodes = ", ".join(dict.fromkeys(instance.node for instance in instances))
            shown_s = min(self._healthy_s, math.ceil(left_s / COUNTDOWN_S) * COUNTDOWN_S)
            self._run.progress(f"Ready on {nodes}. Watching it for {shown_s:g} s...")

    def _report_late(self, instance: Instance) -> None:
        goal = "stop" if instance.stopping else "become ready"
        if self._reported != (instance.place, goal):  # The cause may change with every attempt of a check.
            self._reported = instance.place, goal
            cause = instance.failed_check or instance.doubt
            self._run.progress(f"Waiting for {instance.label} to {goal}. {cause}".strip())

    def _require_in_time(self, late: Sequence[Instance], waited_s: float, limit_s: float | None) -> None:
        if limit_s is None or waited_s < limit_s:
            return
        if late:
            problem = f"was not ready within {limit_s:g} s"
            raise unhealthy(self._run, late[0], problem, self._reason(late[0]), Win32.IO_PENDING)
        reason = waits.wait_for(self._run, "group online", self._rollout.groups, 0).reason
        raise Failed(Win32.IO_PENDING, f"No node has started it within {limit_s:g} s. {reason}", UNHEALTHY)

    def _reason(self, instance: Instance) -> str:
        cause = instance.failed_check or instance.doubt
        return cause or waits.wait_for(self._run, "group online", [instance.group], 0).reason
