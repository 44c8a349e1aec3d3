"""Why a suspended group cannot resume, and why a group may have run on two nodes."""

from __future__ import annotations

from clussvc.model.facts.fact import Fact, Text


class DeletedMeanwhile(Fact, code="resume-deleted"):
    """The suspended group, or one of its resources, was deleted."""

    resource: str = ""

    def wording(self) -> str:
        return f"resource {self.resource} was deleted" if self.resource else "it was deleted"


class QuorumReplaced(Fact, code="resume-quorum-changed"):
    """The quorum was changed or forced during the suspension, so the group may have run elsewhere."""

    def wording(self) -> str:
        return "the quorum was changed or forced"


class AssignedMeanwhile(Fact, code="resume-reassigned"):
    """The suspended group was assigned to another node."""

    node: str = ""
    """Empty if the group has since come back."""

    def wording(self) -> str:
        if self.node:
            return f"it was assigned to {self.node}"
        return "it was assigned to another node meanwhile, or resources were moved between groups"


class MustStop(Fact, code="resume-must-stop"):
    """The suspended group has to stop for a move."""

    because: Text

    def wording(self) -> str:
        return f"it has to stop ({self.because})"


class OtherInstanceAssigned(Fact, code="resume-other-instance"):
    """The node was assigned another instance of the suspended parallel group."""

    instance: str

    def wording(self) -> str:
        return f"this node was assigned {self.instance} instead"


class RequestedMeanwhile(Fact, code="resume-requested"):
    """An administrator took a suspended resource offline, or brought it online."""

    resource: str
    online: bool

    def wording(self) -> str:
        if self.online:
            return f"an administrator asked for resource {self.resource} to be brought online"
        return f"an administrator took resource {self.resource} offline"


class ChangedMeanwhile(Fact, code="resume-properties-changed"):
    """The properties of a suspended resource were changed."""

    resource: str

    def wording(self) -> str:
        return f"the properties of resource {self.resource} were changed"


class SuspendedTooLong(Fact, code="resume-timeout"):
    """The suspension has outlasted the group's ``SuspendTimeout``."""

    def wording(self) -> str:
        return "its SuspendTimeout had passed"


class PartnerTerminated(Fact, code="resume-partner-terminated"):
    """A primary and its replica resume only together, and the other one was terminated."""

    group: str
    because: Text

    def wording(self) -> str:
        return f"it can resume only together with group {self.group} ({self.because})"


class ReleasedLate(Fact, code="overlap-released-late"):
    """The node stopped a group too long after its lease had expired."""

    def wording(self) -> str:
        return "the node took too long to stop its resources after it had lost its lease"


class DeclaredDownInLease(Fact, code="overlap-declared-down"):
    """The node was declared down while its own clock still showed a lease."""

    def wording(self) -> str:
        return "the node was declared down while its own clock still showed a lease, as after a stall"


class LeftRunning(Fact, code="overlap-left-running"):
    """The group's processes had survived the cluster service."""

    def wording(self) -> str:
        return "its processes were still running when the cluster service started"
