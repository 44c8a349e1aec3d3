"""Why a node was out of service, and the events about its outages and interruptions."""

from __future__ import annotations

from clussvc.model.facts.fact import Fact, Text
from clussvc.model.facts.nodes.releasing import QuorumLoss
from clussvc.model.service_log.lines import format_duration, format_time


class Stalled(Fact, code="stalled"):
    """The node was paused or overloaded for so long that it had to stop its groups."""

    effect: Text
    """What the node found when it continued."""

    def wording(self) -> str:
        if QuorumLoss.occurs_in(self.effect):
            return "it was stalled (paused or overloaded) for so long that its lease expired"
        return f"it was stalled, and {self.effect}"


class StallTolerated(Fact, code="stall-tolerated"):
    """The node was paused or overloaded, and kept its groups."""

    def wording(self) -> str:
        return "it was stalled, and kept its lease"


class ServiceStopped(Fact, code="service-stopped"):
    """The cluster service of the node was stopped."""

    def wording(self) -> str:
        return "its cluster service was stopped"


class UncleanStop(Fact):
    """The cluster service of the node ended without a shutdown."""


class PowerLoss(UncleanStop, code="power-loss"):
    """The machine lost power or was reset."""

    def wording(self) -> str:
        return "it lost power or was reset"


class WatchdogReset(UncleanStop, code="watchdog-reset"):
    """The watchdog of the machine reset it."""

    def wording(self) -> str:
        return "its watchdog reset it"


class ServiceExit(UncleanStop, code="service-exit"):
    """The cluster service crashed or was killed."""

    def wording(self) -> str:
        return "its cluster service exited without a shutdown"


class SelfFenced(Fact, code="self-fenced"):
    """The node rebooted itself because it could not stop its resources."""

    because: Text

    def wording(self) -> str:
        return f"it self-fenced, because {self.because}"


class OutageThenReboot(Fact, code="outage-then-reboot"):
    """The node was already out of service when its machine was reset."""

    first: Text
    then: Text

    def wording(self) -> str:
        return f"{self.first}; then {self.then}"


# --- Events -----------------------------------------------------------------------------------------------------------


class EndedOutage(Fact):
    """The times of an outage that a node has reported afterwards."""

    node: str
    because: Text
    began_ms: int
    """0 in an event of release 0.5.0. The outage ended at about the time of the event."""
    duration_ms: int
    uncertainty_ms: int
    """How much later it may have begun."""

    def period(self) -> str:
        """Return the duration and the start, for a sentence."""
        return f"for {format_duration(self.duration_ms)} from {format_time(self.began_ms)}"

    def doubt(self) -> str:
        """Return a sentence on the uncertainty, if it is large enough to show."""
        if self.uncertainty_ms < 100:
            return ""
        excess = format_duration(self.uncertainty_ms)
        return f" This counts from the last sign of life of {self.node}, so it may be up to {excess} too long."


class NodeOutageEnded(EndedOutage, code="node.outage"):
    """A node is back in service, and reports for how long it was not."""

    def wording(self) -> str:
        return f"Node {self.node} was out of service {self.period()}: {self.because}.{self.doubt()}"


class ClusterOutageEnded(EndedOutage, code="cluster.outage"):
    """The cluster is back in service after a time in which no node had quorum."""

    cluster: str

    def wording(self) -> str:
        return (
            f"Cluster {self.cluster} was down {self.period()}: no node had quorum and could run groups.{self.doubt()}"
        )
