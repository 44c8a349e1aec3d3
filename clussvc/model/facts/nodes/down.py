"""Why a node is down or was admitted, and what that means for its groups."""

from __future__ import annotations

from clussvc.model.facts.fact import Fact, Text
from clussvc.model.service_log.lines import format_age, format_duration


class Silence(Fact):
    """A reason that dates the loss of a node."""

    silent_ms: int
    """For how long the node had not been known to serve."""
    may_have_begun_earlier: bool = False
    """The node was not known to serve before that either."""


class AnnouncedStop(Fact):
    """The node itself has announced, by last will or heartbeat, that its resources have stopped."""


class HeartbeatTimeout(Silence, code="heartbeat-timeout"):
    """A majority of the voters, or the owner of the quorum disk, has received no heartbeat from the node."""

    node: str = ""
    limit_ms: int = 0
    by_disk_owner: bool = False

    def wording(self) -> str:
        doubt = ", and it may have failed earlier" if self.may_have_begun_earlier else ""
        return f"no heartbeat from {self.node} for {format_duration(self.silent_ms)}{doubt}"


class RestartStuck(Silence, code="restart-stuck"):
    """The cluster service of the node was restarted, and has not asked to rejoin."""

    node: str
    may_have_begun_earlier: bool = True

    def wording(self) -> str:
        age = format_age(self.silent_ms)
        return f"its service was restarted {age} ago and has not rejoined; see the service log of {self.node}"


class LastWill(AnnouncedStop, code="last-will"):
    """The cluster service has exited, and its resource monitors have terminated all resources."""

    node: str

    def wording(self) -> str:
        return f"the service on {self.node} exited, and its resource monitors have terminated all resources"


class Withdrew(AnnouncedStop, code="withdrew"):
    """The node has stopped its resources because it is unhealthy."""

    problem: Text = ""

    def wording(self) -> str:
        return "it has stopped all its resources" + (f" because {self.problem}" if self.problem else "")


class NotAdmitted(Fact, code="not-admitted"):
    """The node runs no resources, and may not rejoin yet."""

    obstacle: Text

    def wording(self) -> str:
        return f"it has stopped all its resources, and {self.obstacle}"


class Excluded(Fact, code="excluded"):
    """The coordinator removed the node from the cluster because some of its links fail."""

    cause: Text
    proof: Text = ""
    """What showed that it runs no resources, if more than its own report."""

    def wording(self) -> str:
        return f"it was excluded, because {self.cause}"


class DownWhileUnhealthy(Fact, code="down-while-unhealthy"):
    """The node had reported a fault of its own before it was declared down."""

    problem: Text
    because: Text

    def wording(self) -> str:
        return f"{self.problem}; {self.because}"


class CannotRejoin(Fact, code="cannot-rejoin"):
    """The node has kept asking to rejoin without success."""

    def wording(self) -> str:
        return "it cannot rejoin"


class RejoinedTooOften(Fact, code="rejoined-too-often"):
    """The node lost its membership so often that it is quarantined."""

    request: Text

    def wording(self) -> str:
        return "it has rejoined too often"


class ConfirmedDown(Fact, code="confirmed-down"):
    """An administrator has confirmed that the node is powered off."""

    def wording(self) -> str:
        return "an administrator confirmed that it does not run"


class HandedOver(Fact, code="handed-over"):
    """The node was stopped after its groups had moved."""

    def wording(self) -> str:
        return "it handed its groups over"


class HandoverAbandoned(Fact, code="handover-abandoned"):
    """The node was stopped, and terminated the groups that did not move in time."""

    def wording(self) -> str:
        return "it terminated the groups that it could not hand over"


class ClusterShutdown(Fact, code="cluster-shutdown"):
    """The node was stopped together with all others."""

    def wording(self) -> str:
        return "the whole cluster was shutting down"


class RecoveredFromBackup(Fact, code="recovered-from-backup"):
    """The node counts as stopped because the cluster was recovered from a backup."""

    def wording(self) -> str:
        return "the cluster was recovered from a backup"


class AdmissionRequested(Fact, code="admission-requested"):
    """The node has asked to join, and runs no resources."""

    node: str
    is_verified: bool = True
    """The coordinator saw the request in a heartbeat."""

    def wording(self) -> str:
        return f"{self.node} asked to join" + (" and runs no resources" if self.is_verified else "")


# --- Why the groups of a node have no owner, or move ------------------------------------------------------------------


class ReleasedByFailedNode(Fact, code="released-by-failed-node"):
    """The node that ran the group went down."""

    node: str
    because: Text

    def wording(self) -> str:
        return f"{self.node} went down ({self.because})"


class ReleasedByStoppedNode(Fact, code="released-by-stopped-node"):
    """The node that ran the group was stopped."""

    node: str
    because: Text

    def wording(self) -> str:
        return f"{self.node} was stopped ({self.because})"


class OwnerRejoined(Fact, code="owner-rejoined"):
    """The node that ran the group left the cluster and rejoined before it was declared down."""

    node: str

    def wording(self) -> str:
        return f"{self.node} stopped its groups and rejoined"


class OwnerIsStopping(Fact, code="owner-is-stopping"):
    """The node that runs the group is being stopped."""

    node: str

    def wording(self) -> str:
        return f"{self.node} is being stopped"
