"""What a node that is not a member is doing, and why it self-fences or exits."""

from __future__ import annotations

from clussvc.model.facts.fact import Fact, Text


class ServiceStarting(Fact, code="service-starting"):
    """The cluster service of the node is starting."""

    def wording(self) -> str:
        return "the service is starting"


class NodeStops(Fact, code="node-stops"):
    """The node has handed its groups over, and its service is about to exit."""

    def wording(self) -> str:
        return "it is stopping"


class LeftCluster(Fact, code="left-cluster"):
    """The node has given up its groups and its membership."""

    because: Text

    def wording(self) -> str:
        return f"it left the cluster because {self.because}"


class StartedReadOnly(Fact, code="started-read-only"):
    """The service was started with an option that keeps the node out of the cluster."""

    option: str

    def wording(self) -> str:
        return f"it was started with {self.option}"


class RoutineWait(Fact):
    """What a node waits for as a matter of course in its phase."""


class AwaitsMonitors(Fact, code="awaits-monitors"):
    """The node waits for its resource monitors to start and to stop leftover resources."""

    monitors: tuple[str, ...]

    def wording(self) -> str:
        return f"it is waiting for {', '.join(self.monitors)} to start and to stop any leftover resources"


class AwaitsRelease(RoutineWait, code="awaits-release"):
    """The node waits until its resources are suspended or terminated."""

    def wording(self) -> str:
        return "it is waiting for all resources to be suspended or terminated"


class AwaitsMajority(RoutineWait, code="awaits-majority"):
    """The node waits until it reaches a majority of the voters."""

    def wording(self) -> str:
        return "it is waiting for a majority"


class AwaitsAdmission(Fact, code="awaits-admission"):
    """The node has asked to join, and waits for the coordinator."""

    def wording(self) -> str:
        return "it is waiting for the coordinator to admit it"


class AwaitsQuorumDisk(Fact, code="awaits-quorum-disk"):
    """The node waits until it owns the quorum disk or reaches the owner."""

    def wording(self) -> str:
        return "it is waiting for the quorum disk or its owner"


class AwaitsConfiguration(Fact, code="awaits-configuration"):
    """A new node waits for the configuration of the cluster."""

    def wording(self) -> str:
        return "it is waiting for the configuration of the cluster"


class AwaitsNewLog(Fact, code="awaits-new-log"):
    """The node has lost its Raft log, and waits for 'cluster quorum renew-log'."""

    def wording(self) -> str:
        return "it is waiting for a new Raft log"


class CatchingUp(Fact, code="catching-up"):
    """A joining node is replaying or receiving the Raft log."""

    entry: int
    newest: int

    def wording(self) -> str:
        return f"it is catching up with the replicated log (entry {self.entry} of {self.newest})"


# --- Why a node self-fences -------------------------------------------------------------------------------------------


class LeftoversOverdue(Fact, code="leftovers-overdue"):
    """The resources of the previous service process could not be stopped in time."""

    limit_ms: int

    def wording(self) -> str:
        return f"resources left by the previous service process were not terminated within {self.limit_ms} ms"


class ReleaseOverdue(Fact, code="release-overdue"):
    """A node that left the cluster could not stop its resources in time."""

    def wording(self) -> str:
        return "resources were not terminated in time after the lease had ended"


class StopOverdue(Fact, code="stop-overdue"):
    """A stopping node could not stop its resources in time."""

    def wording(self) -> str:
        return "resources were not terminated while the service stopped"


class ResourcesLeft(Fact, code="resources-left"):
    """A resource monitor could not terminate some resources."""

    resources: tuple[str, ...]

    def wording(self) -> str:
        return f"these resources could not be terminated: {', '.join(self.resources)}"


class WhileRunning(Fact, code="while-running"):
    """A node self-fences, and these resources are the suspects."""

    because: Text
    resources: tuple[str, ...]
    omitted: int

    def wording(self) -> str:
        more = " and more" if self.omitted else ""
        return f"{self.because} (it ran {', '.join(self.resources)}{more})"


# --- Why the service exits --------------------------------------------------------------------------------------------


class AllTerminated(Fact, code="all-terminated"):
    """The service exits without being a member, and has terminated all resources."""

    def wording(self) -> str:
        return "all resources are terminated"


class NotAllTerminated(Fact, code="not-all-terminated"):
    """The service exits although some resources could not be terminated."""

    def wording(self) -> str:
        return "some resources could not be terminated"


class NoGroupsLeft(Fact, code="no-groups-left"):
    """The service exits after its groups have moved or stopped."""

    def wording(self) -> str:
        return "it no longer runs any group"


# --- Why resources are terminated -------------------------------------------------------------------------------------


class ServiceIsStopping(Fact, code="service-is-stopping"):
    """The cluster service of the node is stopping."""

    def wording(self) -> str:
        return "the service is stopping"


class OwnDeadmanExpired(Fact, code="own-deadman-expired"):
    """The lease of the resource's monitor has expired."""

    def wording(self) -> str:
        return "its deadman timer expired"


class OwnerNotUnfenced(Fact, code="owner-not-unfenced"):
    """The node of a suspended group could not restore its access to a fabric."""

    def wording(self) -> str:
        return "its node could not be unfenced"
