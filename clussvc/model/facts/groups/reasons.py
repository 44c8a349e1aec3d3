"""Why a group is placed, moved or released. Each reason is a clause that follows the name of the group."""

from __future__ import annotations

from clussvc.model.facts.changes.audit import Attributed
from clussvc.model.facts.fact import Fact, Text


class Explained(Fact, code="explained"):
    """The main reason for a decision, followed by its details."""

    clauses: tuple[Text, ...]

    def wording(self) -> str:
        return "; ".join(self.clauses)


def explained(*reasons: str) -> str:
    """Return the reasons as one, without empty and repeated ones. The first is the main reason."""
    clauses: dict[str, str] = {}
    for reason in filter(None, reasons):
        for clause in reason.clauses if isinstance(reason, Explained) else (reason,):
            clauses.setdefault(str(clause), clause)
    distinct = tuple(clauses.values())
    return Explained(clauses=distinct) if distinct[1:] else next(iter(distinct), "")


def main_reason(because: str) -> str:
    """Return a reason without its details."""
    return because.clauses[0] if isinstance(because, Explained) else because


class ClusterIsNew(Fact, code="cluster-is-new"):
    """The built-in group has had no owner since the cluster was created."""

    def wording(self) -> str:
        return "the cluster was created"


class GroupIsNew(Fact, code="group-is-new"):
    """The group has had no owner since it was created."""

    node: str = ""
    """The node that was requested for it."""

    def wording(self) -> str:
        return f"the group was created on {self.node}" if self.node else "the group was created"


class InstanceIsNew(Fact, code="instance-is-new"):
    """The instance has had no owner since it was added."""

    def wording(self) -> str:
        return "the instance was added"


class BecomingParallel(Fact, code="becoming-parallel"):
    """The owner must release the group, so that its instances can be created."""

    group: str

    def wording(self) -> str:
        return f"{self.group} is becoming a parallel group"


class IsParallel(Fact, code="is-parallel"):
    """A parallel group has no owner; its instances have."""

    def wording(self) -> str:
        return "it is a parallel group"


class InstancesRaised(Fact, code="instances-raised"):
    """A parallel group has more possible owners, or a higher MaxInstances."""

    group: str
    instances: int

    def wording(self) -> str:
        return f"{self.group} should run on {self.instances} node{'' if self.instances == 1 else 's'}"


class InstancesReduced(Fact, code="instances-reduced"):
    """A parallel group has fewer possible owners, or a lower MaxInstances."""

    group: str
    instances: int

    def wording(self) -> str:
        if not self.instances:
            return f"{self.group} no longer has instances"
        return f"{self.group} was reduced to {self.instances} instance{'' if self.instances == 1 else 's'}"


class QuorumNeedChanged(Fact, code="quorum-need-changed"):
    """The instances of a group restart, because its need for quorum has changed."""

    group: str
    needs_quorum: bool

    def wording(self) -> str:
        return f"{self.group} {'now' if self.needs_quorum else 'no longer'} needs quorum"


class MovedBy(Attributed, code="moved-by"):
    """An administrator has moved the group."""

    def wording(self) -> str:
        return f"{self.who} moved it ({self.why})" if self.why else f"{self.who} moved it"


class StartedOn(Fact, code="started-on"):
    """An administrator has named the node on which the group starts."""

    node: str

    def wording(self) -> str:
        return f"an administrator started it on {self.node}"


class StartedInMaintenance(Fact, code="started-in-maintenance"):
    """An administrator has started a group that was waiting for its owner in maintenance mode."""

    def wording(self) -> str:
        return "an administrator brought it online in maintenance mode"


class StartedForDependent(Fact, code="started-for-dependent"):
    """The group is started because a group with a firm dependency on it is."""

    dependent: str

    def wording(self) -> str:
        return f"{self.dependent} depends on it"


class HaltedGroupRetried(Fact, code="halted-group-retried"):
    """A group that was kept offline after too many failovers is started again."""

    group: str

    def wording(self) -> str:
        return f"{self.group} was kept offline after too many failovers and is being retried"


class OwnerRuledOut(Fact, code="owner-ruled-out"):
    """The group's node is no longer a possible owner of one of its resources."""

    resource: str
    node: str

    def wording(self) -> str:
        return f"resource {self.resource} may no longer run on {self.node}"


class PreferredSiteChanged(Fact, code="preferred-site-changed"):
    """An offline group moves to its new preferred site."""

    site: str

    def wording(self) -> str:
        return f"its preferred site is now {self.site}"


class MoveCancelled(Fact, code="move-cancelled"):
    """The target of a move has failed its test, so the group stays."""

    because: Text

    def wording(self) -> str:
        return f"its move was cancelled, because {self.because}"


class OwnerWentDown(Fact, code="owner-went-down"):
    """The group's node has failed."""

    node: str

    def wording(self) -> str:
        return f"{self.node} went down"


class OwnerWasStopped(Fact, code="owner-was-stopped"):
    """The group's node was shut down."""

    node: str

    def wording(self) -> str:
        return f"{self.node} was stopped"


class ResourceGaveUp(Fact, code="resource-gave-up"):
    """A resource of the group has failed, and its restarts are used up."""

    resource: str

    def wording(self) -> str:
        return f"{self.resource} failed"


class FailingBack(Fact, code="failing-back"):
    """The group returns to a node that it prefers."""

    because: Text

    def wording(self) -> str:
        return f"failback: {self.because}"


class FailoverRefused(Fact, code="failover-refused"):
    """A failover was requested, but is not possible now."""

    request: Text
    obstacle: Text

    def wording(self) -> str:
        return f"{self.request}; but {self.obstacle}"
