"""Why a lease has its length, and the events about leases and stalls."""

from __future__ import annotations

from clussvc.model.facts.fact import Fact, Text

# --- What a node has measured. Each wording is a predicate that follows the name of the node. -------------------------


class StalledFor(Fact, code="stalled-for"):
    """The node stalled: its machine did not run, or was overloaded."""

    stall_ms: int

    def wording(self) -> str:
        return f"stalled for {self.stall_ms} ms"


class SlowRoundTrip(Fact, code="slow-round-trip"):
    """A heartbeat and its acknowledgement took long."""

    peer: str
    trip_ms: int

    def wording(self) -> str:
        return f"measured a round trip of {self.trip_ms} ms to {self.peer}"


class LateHeartbeat(Fact, code="late-heartbeat"):
    """A heartbeat arrived late."""

    peer: str
    late_ms: int

    def wording(self) -> str:
        return f"received a heartbeat from {self.peer} {self.late_ms} ms late"


class FrequentDelays(Fact, code="frequent-delays"):
    """The node often stalls or receives heartbeats late."""

    times: int
    least_ms: int
    last: Text

    def wording(self) -> str:
        return f"saw {self.times} delays of at least {self.least_ms} ms in a minute, and last {self.last}"


class DelayThreatensGroup(Fact, code="delay-threatens-group"):
    """A delay would restart a group that cannot outlast a lost lease."""

    delay: Text
    group: str
    awaits_upgrade: bool = False
    """Otherwise the group cannot be suspended."""

    def wording(self) -> str:
        weakness = (
            "has no failover delay before 'cluster upgrade finish'" if self.awaits_upgrade else "cannot be suspended"
        )
        return f"{self.delay}, and group {self.group} {weakness}"


class SlowSync(Fact, code="slow-sync"):
    """The disk of the node's data directory is slow."""

    sync_ms: int

    def wording(self) -> str:
        return f"took {self.sync_ms} ms to sync its disk"


class ManyProcesses(Fact, code="many-processes"):
    """The node's resources have too many processes for the shortest lease."""

    limit: int

    def wording(self) -> str:
        return f"has more than {self.limit} processes to stop"


class SlowWitness(Fact, code="slow-witness"):
    """The witness responds slowly."""

    response_ms: int

    def wording(self) -> str:
        return f"waited {self.response_ms} ms for the witness"


class SlowTrialDecision(Fact, code="slow-trial-decision"):
    """The witness daemon is slow to store a decision."""

    decision_ms: int

    def wording(self) -> str:
        return f"waited {self.decision_ms} ms for a trial decision of the witness"


class SlowQuorumDisk(Fact, code="slow-quorum-disk"):
    """The quorum disk responds slowly."""

    renewal_ms: int

    def wording(self) -> str:
        return f"waited {self.renewal_ms} ms for the quorum disk"


class NotMeasuredYet(Fact, code="not-measured-yet"):
    """The node has not measured its delays for a whole TimingQuietPeriod yet."""

    def wording(self) -> str:
        return "has not completed its first quiet period"


# --- Why the cluster uses its lease -----------------------------------------------------------------------------------


class NodeNeedsLease(Fact, code="node-needs-lease"):
    """The delays of one node decide the lease."""

    node: str
    need: Text

    def wording(self) -> str:
        return f"{self.node} {self.need}"


class LeaseCapped(Fact, code="lease-capped"):
    """MaximumLease keeps the lease shorter than the measured delays call for."""

    maximum_ms: int
    need: Text

    def wording(self) -> str:
        return f"MaximumLease is {self.maximum_ms}, although {self.need}"


class LeaseAtMinimum(Fact, code="lease-at-minimum"):
    """MinimumLease decides the lease."""

    minimum_ms: int

    def wording(self) -> str:
        return f"MinimumLease is {self.minimum_ms}"


class NoRecentDelays(Fact, code="no-recent-delays"):
    """The cluster uses the shortest lease, because no node has measured a delay."""

    harmless_ms: int

    def wording(self) -> str:
        return f"no recent delay was longer than {self.harmless_ms} ms"


class QuorumUsesDevice(Fact, code="quorum-uses-device"):
    """The shortest leases are not used with a quorum disk, a file share or an object store."""

    def wording(self) -> str:
        return "the quorum depends on the response time of a disk or a witness"


class FailoverAwaitsFence(Fact, code="failover-awaits-fence"):
    """The shortest leases are not used with required fencing."""

    def wording(self) -> str:
        return "every failover waits for a fence device"


class TooFewNodes(Fact, code="too-few-nodes"):
    """The shortest leases are not used with fewer than three nodes."""

    def wording(self) -> str:
        return "the cluster has fewer than three nodes"


class ClusterIsLarge(Fact, code="cluster-is-large"):
    """The shortest leases are not used in a large cluster."""

    nodes: int
    resources: int

    def wording(self) -> str:
        return f"the cluster has more than {self.nodes} nodes or {self.resources} resources"


class TypeStopsSlowly(Fact, code="type-stops-slowly"):
    """The shortest leases are not used with resources that need more time to be stopped."""

    type: str

    def wording(self) -> str:
        return f"resources of the type {self.type} need the full release budget"


class QuietPeriodPassed(Fact, code="quiet-period-passed"):
    """No node has needed the longer lease for a whole TimingQuietPeriod."""

    need: Text

    def wording(self) -> str:
        return f"the quiet period has passed, and {self.need}"


class ProfileTooFast(Fact, code="profile-too-fast"):
    """A new timing profile is reverted because a node cannot keep its lease with it."""

    node: str
    profile: str

    def wording(self) -> str:
        return f"{self.node} cannot keep its lease with timing profile {self.profile}, so it is reverted"


# --- Events -----------------------------------------------------------------------------------------------------------


class LeaseChange(Fact):
    """A change of the lease under the timing profile auto."""

    cluster: str
    from_ms: int
    to_ms: int
    down_after_ms: int
    because: Text

    def wording(self) -> str:
        change = "lengthened" if isinstance(self, LeaseLengthened) else "shortened"
        return (
            f"The lease of cluster {self.cluster} was {change} from {self.from_ms} ms to {self.to_ms} ms, because"
            f" {self.because}. A node is now declared down after {self.down_after_ms} ms."
        )


class LeaseLengthened(LeaseChange, code="timing.lengthened"):
    """The lease was lengthened, so a failover takes longer."""


class LeaseShortened(LeaseChange, code="timing.shortened"):
    """The lease was shortened, so a failover is faster."""


class TimingReverting(Fact, code="timing.reverting"):
    """This node reverts a timing profile with which it cannot keep its lease."""

    because: Text

    def wording(self) -> str:
        return f"{self.because}."


class NodeStalled(Fact, code="node.stalled"):
    """A node stalled for at least half a lease."""

    node: str
    stall_ms: int
    unreported: int = 0
    """The stalls since the previous event."""
    advice: Text

    def wording(self) -> str:
        others = f", after {self.unreported} more since its previous report" if self.unreported else ""
        cause = "its machine did not run, or was overloaded"
        return f"{self.node} stalled for {self.stall_ms} ms{others}: {cause}. {self.advice}"


class MeasuredByNode(Fact, code="measured-by-node"):
    """The node has measured this itself."""

    def wording(self) -> str:
        return "the node measured it"


class PauseIsTolerated(Fact, code="pause-is-tolerated"):
    """The lease outlasts such a stall."""

    lease_ms: int
    tolerated_ms: int

    def wording(self) -> str:
        return f"The lease of {self.lease_ms} ms tolerates stalls of up to {self.tolerated_ms} ms."


class PauseNeedsDelay(Fact, code="pause-needs-delay"):
    """A FailoverDelay keeps groups on a node that stalls for so long."""

    delay_ms: int

    def wording(self) -> str:
        return (
            f"A group with FailoverDelay={self.delay_ms // 1000} (seconds) waits out such a stall. With "
            "FailoverDelay=measured it waits about as long as its start takes, up to 8.5 s."
        )


class PauseNeedsProfile(Fact, code="pause-needs-profile"):
    """The timing profile does not outlast such a stall."""

    profiles: tuple[str, ...]
    """Those that would."""
    alternative: Text

    def wording(self) -> str:
        if not self.profiles:
            return f"No timing profile tolerates that. {self.alternative}"
        choices = " or ".join(f"TimingProfile={profile}" for profile in self.profiles)
        return f"{choices} would tolerate that. {self.alternative}"
