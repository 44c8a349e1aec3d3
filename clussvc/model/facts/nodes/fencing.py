"""Why a node is fenced, why that failed, and the events of fencing."""

from __future__ import annotations

from clussvc.model.facts.fact import Fact, Text
from clussvc.model.facts.nodes.down import ConfirmedDown, HeartbeatTimeout, Silence
from clussvc.model.service_log.lines import format_duration


class UnreachableBeforeFence(HeartbeatTimeout, code="unreachable-before-fence"):
    """The node is fenced because its heartbeats have stopped."""

    def wording(self) -> str:
        doubt = ", and it may have failed earlier" if self.may_have_begun_earlier else ""
        return f"no heartbeat had arrived from it for {format_duration(self.silent_ms)}{doubt}"


class ResourcesNotTerminated(Silence, code="resources-not-terminated"):
    """The node is fenced because it does not manage to stop its resources."""

    def wording(self) -> str:
        return f"it had not terminated its resources after {format_duration(self.silent_ms)}"


class CleanupStuck(Silence, code="cleanup-stuck"):
    """The node is fenced because its restarted service does not manage to stop the leftover resources."""

    may_have_begun_earlier: bool = True

    def wording(self) -> str:
        return f"its service had not cleaned up {format_duration(self.silent_ms)} after its start"


class PoweredOff(Fact, code="powered-off"):
    """A fence device has powered the node off."""

    device: str
    because: Text

    def wording(self) -> str:
        return f"fence device {self.device} powered it off because {self.because}"


class PoweredOffInTie(Fact, code="powered-off-in-tie"):
    """A fence device has powered the node off, so that the other one of two nodes can continue."""

    device: str

    def wording(self) -> str:
        return f"fence device {self.device} powered it off to break a tie"


class ConfirmedDownInTie(ConfirmedDown, code="confirmed-down-in-tie"):
    """An administrator has confirmed that the other one of two nodes is powered off."""

    def wording(self) -> str:
        return "an administrator confirmed that it is down"
