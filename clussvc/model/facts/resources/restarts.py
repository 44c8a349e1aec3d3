"""What the owner does after a resource has failed."""

from __future__ import annotations

from clussvc.model.facts.fact import Fact
from clussvc.model.service_log.lines import format_duration


class RestartInPlace(Fact, code="restart-in-place"):
    """The failed resource is restarted on the same node, since RestartThreshold allows another restart."""

    used: int
    """The earlier restarts within the period."""
    threshold: int
    period_ms: int
    pause_ms: int = 0

    def wording(self) -> str:
        pause = f" after a delay of {format_duration(self.pause_ms)}" if self.pause_ms else ""
        count = f"restart {self.used + 1} of {self.threshold} within {format_duration(self.period_ms)}"
        return f"the resource is restarted in place{pause} ({count})"


class RestartNotCounted(Fact, code="restart-not-counted"):
    """A resource that failed only because a shared monitor died is restarted, whatever its RestartThreshold."""

    def wording(self) -> str:
        return "the resource is restarted in place, which does not count against its RestartThreshold"


class VictimGivesUp(Fact, code="victim-gives-up"):
    """A resource is not restarted at once, because the monitor that it shares has died too often."""

    crashes: int
    period_ms: int
    requests_failover: bool

    def wording(self) -> str:
        result = "a failover of the group is requested" if self.requests_failover else "the resource stays failed"
        return f"{result}, because its monitor has died {self.crashes} times within {format_duration(self.period_ms)}"


class NoRestartsLeft(Fact):
    """A decision after RestartThreshold restarts."""

    used: int
    threshold: int
    period_ms: int

    def _after_restarts(self) -> str:
        if not self.used:
            return "without a restart"
        return f"after {self.used} restart{'s' if self.used > 1 else ''} within {format_duration(self.period_ms)}"


class FailoverRequested(NoRestartsLeft, code="failover-requested"):
    """The failed resource has no restarts left, so its owner asks for a failover of the group."""

    def wording(self) -> str:
        return f"a failover of the group is requested {self._after_restarts()}"


class GroupStays(NoRestartsLeft, code="group-stays"):
    """The failed resource has no restarts left, and RestartAction=1 forbids a failover."""

    def wording(self) -> str:
        return f"the resource stays failed {self._after_restarts()}, because RestartAction is 1"


class FailsAlone(NoRestartsLeft, code="fails-alone"):
    """A new or changed resource that has never run stays failed without moving its group."""

    def wording(self) -> str:
        return f"the resource stays failed {self._after_restarts()}. {_UNPROVEN}"


class Replaced(NoRestartsLeft, code="alternative-replaced"):
    """A failed alternative of an "or" dependency has no restarts left, and another one replaces it."""

    def wording(self) -> str:
        return f"the resource stays failed {self._after_restarts()}, and {_REPLACED}"


class RestartDisabled(Fact, code="restart-disabled"):
    """The failed resource is not restarted, because RestartAction is 0."""

    def wording(self) -> str:
        return "the resource is not restarted, because RestartAction is 0"


class IgnoredInMaintenance(Fact, code="failure-ignored"):
    """The failed resource is not restarted while it is in maintenance mode."""

    def wording(self) -> str:
        return "the resource is not restarted in maintenance mode"


class StopRetried(Fact, code="stop-retried"):
    """A resource could not be terminated. Its group cannot move until another attempt succeeds."""

    interval_ms: int

    def wording(self) -> str:
        interval = format_duration(self.interval_ms)
        return f"termination is retried every {interval}, and the group cannot move until that succeeds"


class CheckRepeated(Fact, code="check-repeated"):
    """A failed Health Check is repeated until it passes, and does not move its group."""

    is_unproven: bool = False

    def wording(self) -> str:
        return "the check is repeated until it passes" + (f". {_UNPROVEN}" if self.is_unproven else "")


class CheckFailsOver(Fact, code="check-fails-over"):
    """A failed Health Check asks for a failover of its group, unless another alternative replaces it."""

    is_replaced: bool = False

    def wording(self) -> str:
        return _REPLACED if self.is_replaced else "a failover of the group is requested"


class RestartsExhausted(Fact, code="restarts-exhausted"):
    """A group should fail over because one of its resources has no restarts left."""

    resource: str

    def wording(self) -> str:
        return f"{self.resource} failed and has no restarts left"


class MonitorKeepsDying(Fact, code="monitor-keeps-dying"):
    """A group should leave its node because a monitor that it shares dies again and again."""

    def wording(self) -> str:
        return "its resource monitor keeps dying"


class CheckDoesNotPass(Fact, code="check-does-not-pass"):
    """A group should fail over because one of its Health Checks fails."""

    resource: str

    def wording(self) -> str:
        return f"the check {self.resource} does not pass"


_UNPROVEN = "It is new or changed and has not run yet, so its failure causes no failover"
_REPLACED = "the group stays as long as another alternative works"
