"""Why a resource could not be suspended, and the events of suspensions and overlaps.

A resource type gives its own obstacles as plain text. They last, so the next suspension would fail too.
"""

from __future__ import annotations

from clussvc.model.facts.fact import Fact, Text
from clussvc.model.facts.groups.events import GroupEvent


class PassingObstacle(Fact):
    """The resource was busy or short of time, so its next suspension may succeed."""


def is_lasting_obstacle(obstacle: str) -> bool:
    """Return whether the next suspension would fail too."""
    return bool(obstacle) and not isinstance(obstacle, PassingObstacle)


class NotOnline(PassingObstacle, code="suspension-not-online"):
    """The resource was not suspended because it was not online."""

    state: str

    def wording(self) -> str:
        return f"it was {self.state}"


class BeingTerminated(PassingObstacle, code="suspension-during-termination"):
    """The resource was not suspended because it was being terminated."""

    def wording(self) -> str:
        return "it was being terminated"


class BeingResumed(PassingObstacle, code="suspension-during-resume"):
    """The resource was not suspended because it was still resuming from the previous suspension."""

    def wording(self) -> str:
        return "it was being resumed"


class CallRunning(PassingObstacle, code="suspension-during-call"):
    """The resource was not suspended because one of its entry points was running."""

    call: str

    def wording(self) -> str:
        return f"its {self.call} was running"


class SuspendedTooLong(PassingObstacle, code="suspension-expired"):
    """The resource was terminated because its suspension had reached its limit."""

    limit_ms: int

    def wording(self) -> str:
        return f"it was suspended for longer than its limit of {self.limit_ms / 1000:g} s"


class StepFailed(PassingObstacle, code="suspension-step-failed"):
    """A step of the resource's suspension has failed."""

    step: str
    error: Text

    def wording(self) -> str:
        return f"{self.step} failed: {self.error}"


class StepTimedOut(PassingObstacle, code="suspension-step-timed-out"):
    """A step of the resource's suspension did not finish in time."""

    step: str

    def wording(self) -> str:
        return f"{self.step} did not return in time"


class NotFrozen(PassingObstacle, code="processes-not-frozen"):
    """The kernel did not freeze the resource's processes in time."""

    pid: int = 0
    """A process in uninterruptible sleep; 0 if there was none."""
    program: str = ""

    def wording(self) -> str:
        stuck = f", because process {self.pid} ({self.program}) is in uninterruptible sleep" if self.pid else ""
        return f"its processes could not be frozen in time{stuck}"


class NotSuspended(Fact, code="resource-not-suspended"):
    """A group was terminated because one of its resources could not be suspended."""

    resource: str
    obstacle: Text

    def wording(self) -> str:
        return f"resource {self.resource} could not be suspended: {self.obstacle}"


class FailedWhileSuspended(Fact, code="failed-while-suspended"):
    """A group was terminated because one of its resources failed during the suspension."""

    resource: str
    failure: Text

    def wording(self) -> str:
        return f"resource {self.resource} failed: {self.failure.rstrip('.')}"


class SuspensionEnded(GroupEvent):
    """The end of a group's suspension."""

    node: str
    duration_ms: int
    stall_ms: int
    cause: Text

    def _suspended(self) -> str:
        stall = f", after a stall of {self.stall_ms / 1000:.2f} s," if self.stall_ms else ""
        return f"was suspended on {self.node} for {self.duration_ms / 1000:.2f} s{stall}"

    def _sentences(self, outcome: str) -> str:
        return f"{self.subject()} {outcome}. It had to stop serving because {self.cause}."


class GroupResumed(SuspensionEnded, code="group.resumed"):
    """A suspended group has continued without a restart."""

    def wording(self) -> str:
        return self._sentences(f"{self._suspended()} and has resumed")


class GroupTerminated(SuspensionEnded, code="group.terminated"):
    """A group was terminated instead of being suspended, or during its suspension."""

    obstacle: Text

    def wording(self) -> str:
        if self.duration_ms:
            return self._sentences(f"{self._suspended()} and then terminated, because {self.obstacle}")
        return self._sentences(f"was terminated on {self.node} instead of being suspended, because {self.obstacle}")


class GroupOverlapped(Fact, code="group.overlap"):
    """A group may have run on two nodes at the same time."""

    group: str
    node: str
    duration_ms: int
    is_upper_bound: bool
    cause: Text

    def wording(self) -> str:
        duration = f"{self.duration_ms / 1000:.3f} s"
        when = f"for up to {duration}" if self.is_upper_bound else f"until {duration} after {self.node} noticed"
        return (
            f"Possible overlap: group {self.group} may have run on {self.node} and on another node {when}, because"
            f" {self.cause}. Check its data. FencingRequired=1 with a fence device prevents this."
        )


class OverlapOnNode(Fact, code="overlap-on-node"):
    """The node on which a group may have kept running after another one had started it."""

    node: str
    cause: Text

    def wording(self) -> str:
        return f"on {self.node}, {self.cause}"
