"""Health checks that tell a dead server from one that is busy, is loading, or has locked the cluster out.

A check that gets an answer classifies it with ``Resource.report_health``. Many servers give no answer at their
connection limit: they drop new connections, or stop accepting them. The kernel's view of their clients then decides.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace
from ipaddress import ip_address
from pathlib import Path
from typing import TYPE_CHECKING, Final

from clussvc.model.errors import ClusterError
from clussvc.model.facts.serving import CheckHung
from clussvc.model.resources.conditions import Condition
from clussvc.plugin.sdk.property_bag import plain_text
from clussvc.plugin.sdk.signatures import has_parameters
from clussvc.system.net.tcp_sockets import idle_times_ms
from clussvc.system.syscalls import monotonic_ms

if TYPE_CHECKING:
    from clussvc.plugin.types.base import Resource

SERVED_WITHIN_MS: Final = 10_000
"""A server that has sent data to a client this recently is serving."""
SLOW_CHECK_MS: Final = 500
"""The failure of a quicker check is dated well enough by the time of its report."""
QUIET_START_MS: Final = 5_000
"""Loading for this long is part of an ordinary start, and causes no warning."""
_SUMMARIES: Final = {
    Condition.BUSY: "the server is busy",
    Condition.LOADING: "the server is loading its data",
    Condition.LOCKED_OUT: "the server runs, but refuses the cluster's login",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class _Report:
    condition: Condition
    answer: str
    since_ms: int
    is_limited: bool


class ServerHealth:
    """The condition that the health checks of one resource last reported."""

    def __init__(
        self, resource: Resource, pids: Callable[[], Iterable[int]], clock: Callable[[], int] = monotonic_ms
    ) -> None:
        self._resource, self._pids, self._clock = resource, pids, clock
        self._last: _Report | None = None
        self._healthy_ms = self._passed_ms = clock()
        self._is_confirmed = False

    @property
    def is_degraded(self) -> bool:
        """Whether a condition is reported."""
        return self._last is not None

    @property
    def is_loading(self) -> bool:
        """Whether the server is loading, and has made progress within the pending timeout."""
        last = self._last
        if last is None or last.condition is not Condition.LOADING:
            return False
        return self._clock() - last.since_ms < self._resource.pending_timeout_ms

    def report(self, state: str, answer: str, *, limit_ms: int | None = None, is_starting: bool = False) -> bool:
        """Implement ``Resource.report_health``."""
        if state not in tuple(Condition):
            raise ClusterError("bad-argument", f"the state is {state!r}; use one of {', '.join(Condition)}")
        condition, answer, now_ms = Condition(state), plain_text(answer), self._clock()
        if condition is Condition.DEAD:
            raise ClusterError("not-alive", answer)
        is_loading = condition is Condition.LOADING
        if is_loading and limit_ms is None:
            limit_ms = self._resource.pending_timeout_ms
        last = self._last
        report = _Report(condition=condition, answer=answer, since_ms=now_ms, is_limited=limit_ms is not None)
        if last is None or last.condition is not condition:
            self.clear()
        elif last.is_limited and (last.answer == answer or not is_loading):
            report = replace(report, since_ms=last.since_ms)
        self._last, self._is_confirmed = report, True
        if limit_ms is not None and now_ms - report.since_ms >= limit_ms:
            problem = f"{_SUMMARIES[condition]}, with no progress for {limit_ms / 1000:g} s"
            raise ClusterError("not-alive", f"{problem}: {answer}")
        if is_loading and is_starting and now_ms - self._healthy_ms < QUIET_START_MS:
            return False
        if is_loading and not is_starting:
            self._resource.report_serving(condition.code, f"{_SUMMARIES[condition]} ({answer})")
        self._resource.raise_warning(condition.code, f"{_SUMMARIES[condition]}: {answer}")
        return not (is_loading and is_starting)

    def clear(self) -> None:
        """Withdraw the condition."""
        last, self._last, self._healthy_ms = self._last, None, self._clock()
        if last is not None:
            self._resource.clear_warning(last.condition.code)

    def poll(self, instance: object, check: Callable[[], object]) -> bool:
        """Run a check of a running resource. If it fails after a long time, that time is an outage too."""
        started_ms, is_alive = self._clock(), False
        try:
            is_alive = self.run(instance, check)
        finally:
            now_ms = self._clock()
            if not is_alive and now_ms - started_ms >= SLOW_CHECK_MS:
                # The server may have hung at any time since the last check that it passed.
                since_passed_ms = now_ms - min(self._passed_ms, started_ms)
                self._resource.report_serving("health-check", CheckHung(), at_most_ms=since_passed_ms)
        return is_alive

    def run(self, instance: object, check: Callable[[], object], *, may_repeat: bool = True) -> bool:
        """Run a health check of ``instance``. If it reports no condition, the last one has ended."""
        self._is_confirmed = False
        started_ms = self._clock()
        try:
            is_alive = bool(check())
        except Exception as error:
            cause = error if isinstance(error, OSError) else error.__cause__
            is_silent = isinstance(cause, TimeoutError)
            is_dropped = isinstance(cause, ConnectionResetError | BrokenPipeError)
            if (is_silent or is_dropped) and (endpoint := _endpoint_of(instance)):
                if self._is_saturated(endpoint, is_silent=is_silent):
                    return True
                if is_dropped and may_repeat:  # The clients may have left just after the check.
                    return self.run(instance, check, may_repeat=False)
            self.clear()
            raise
        self._passed_ms = started_ms if is_alive else self._passed_ms
        if not self._is_confirmed:
            self.clear()
        if is_alive and (self._last is None or self._last.condition is not Condition.LOADING):
            self._resource.report_serving(Condition.LOADING.code, "")
        return is_alive

    def _is_saturated(self, endpoint: tuple[str, int], *, is_silent: bool) -> bool:
        """Report a server as busy if it has dropped or ignored the check's connection, but has other clients."""
        try:
            idle_ms = idle_times_ms(ip_address(endpoint[0]), int(endpoint[1]))
        except OSError, ValueError:
            return False
        states = {_state_of(pid) for pid in self._pids()}
        if not idle_ms or "T" in states:
            return False
        may_hang = is_silent and min(idle_ms) > SERVED_WITHIN_MS
        if may_hang and "D" in states:
            return False
        action = "does not answer" if is_silent else "drops"
        answer = f"it has clients on port {endpoint[1]}, but {action} new ones. Check its load and its connection limit"
        return self.report(Condition.BUSY, answer, limit_ms=self._resource.pending_timeout_ms if may_hang else None)


def _endpoint_of(instance: object) -> tuple[str, int] | None:
    locate = getattr(instance, "client_endpoint", None)
    return locate() if locate is not None and has_parameters(locate) else None


def _state_of(pid: int) -> str:
    """Return the state of a process, such as T if it is stopped, or D if it waits for a disk."""
    try:
        return Path(f"/proc/{pid}/stat").read_text(errors="replace").rpartition(") ")[2][:1]
    except OSError:
        return ""
