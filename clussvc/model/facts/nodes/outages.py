"""Why a node was out of service, and the events about its outages and interruptions."""

from __future__ import annotations

from clussvc.model.facts.fact import Fact, Text
from clussvc.model.facts.nodes.releasing import QuorumLoss
from clussvc.model.service_log.lines import format_duration, format_time


class Stalled(Fact, code="stalled"):
    """The node stalled for so long that it had to stop its groups."""

    effect: Text
    """What the node found when it continued."""

    def wording(self) -> str:
        if QuorumLoss.occurs_in(self.effect):
            return "it was stalled for so long that its lease expired"
        return f"it was stalled, and {self.effect}"


class StallTolerated(Fact, code="stall-tolerated"):
    """The node stalled, and kept its groups."""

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


class InterruptedRepeatedly(Fact, code="interrupted-repeatedly"):
    """The node has stalled or lost its lease several times."""

    times: int
    stalled: bool
    lost_lease: bool
    at_least: bool
    """Earlier interruptions are no longer recorded."""

    def wording(self) -> str:
        what = (
            "stalled or lost its lease"
            if self.stalled and self.lost_lease
            else "stalled"
            if self.stalled
            else "lost its lease"
        )
        return f"it has {what} {'at least ' if self.at_least else ''}{self.times} times"


class NodeUnstable(Fact, code="node.unstable"):
    """A node keeps stalling or losing its lease, so groups prefer other nodes."""

    node: str
    because: Text

    def wording(self) -> str:
        return (
            f"Node {self.node} is unstable: {self.because}. Groups now prefer other nodes, and do not fail back to it."
        )


class NodeStable(Fact, code="node.stable"):
    """Groups no longer avoid a node that was unstable."""

    node: str
    because: Text

    def wording(self) -> str:
        return f"Node {self.node} counts as stable: {self.because}."


class SeriesBroken(Fact, code="interruption-not-repeated"):
    """The node's last interruption was shared with other nodes, or is unrelated to the earlier ones."""

    def wording(self) -> str:
        return "its last interruption does not continue a series of its own"


class InterruptionsCleared(Fact, code="interruptions-cleared"):
    """An administrator has cleared the failures of the node."""

    def wording(self) -> str:
        return "its failures were cleared"


class InterruptionsExpired(Fact, code="interruptions-expired"):
    """The node has not been interrupted for a long time."""

    quiet_ms: int

    def wording(self) -> str:
        return f"it has neither stalled nor lost its lease for {format_duration(self.quiet_ms)}"
