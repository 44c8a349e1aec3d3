"""Why a group is placed, moved or released. Each reason is a clause that follows the name of the group."""

from __future__ import annotations

from clussvc.model.facts.changes.audit import Attributed
from clussvc.model.facts.fact import Fact, Text
from clussvc.model.service_log.lines import format_duration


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
    return main_reason(because.clauses[0]) if isinstance(because, Explained) else because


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
    """The owner must stop the group, so that its instances can be created."""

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
    """The target of a move is unfit, or its reason has gone, so the group stays."""

    because: Text

    def wording(self) -> str:
        return f"its move was cancelled, because {self.because}"


class DrainEnded(Fact, code="drain-ended"):
    """The node was resumed before the group had its turn to leave."""

    node: str

    def wording(self) -> str:
        return f"{self.node} was resumed"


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


class Draining(Fact, code="draining"):
    """The group's node is being drained."""

    node: str

    def wording(self) -> str:
        return f"{self.node} is being drained for maintenance"


class BeingPatched(Fact, code="being-patched"):
    """The group's node is being patched."""

    node: str

    def wording(self) -> str:
        return f"{self.node} is being patched"


class ReturnAfterDrain(Fact, code="return-after-drain"):
    """The group returns to the node from which it was drained."""

    node: str

    def wording(self) -> str:
        return f"{self.node} owned it before the drain and has been resumed"


class StartOverdue(Fact, code="start-overdue"):
    """The owner has not begun to start the group."""

    node: str
    limit_ms: int

    def wording(self) -> str:
        return f"{self.node} did not start it within {format_duration(self.limit_ms)}"


class PreviousOwner(Fact, code="previous-owner"):
    """The group returns to its last owner, which is available again."""

    node: str

    def wording(self) -> str:
        return f"{self.node} was also its previous owner"


class OnlyStopped(Fact, code="only-stopped"):
    """The group had to stop for a constraint, and keeps its node."""

    def wording(self) -> str:
        return "it only had to stop, and will start there again"


class ReturnsTo(Fact, code="returns-to"):
    """The group returns to its last owner, because no other node is better."""

    node: str

    def wording(self) -> str:
        return f"it returns to {self.node}"


class TargetLost(Fact, code="target-lost"):
    """The target of a move can no longer take the group."""

    because: Text
    obstacle: Text

    def wording(self) -> str:
        return f"{self.because}, but {self.obstacle}"


class WaitedForOwner(Fact, code="waited-for-owner"):
    """The FailoverDelay of the group has passed."""

    node: str
    delay_ms: int

    def wording(self) -> str:
        return f"it has waited {format_duration(self.delay_ms)} for {self.node} (FailoverDelay)"


class PromotionWouldWait(Fact, code="promotion-would-wait"):
    """Another node could become the primary sooner than the owner."""

    delay: Text
    node: str

    def wording(self) -> str:
        return f"{self.delay}, while {self.node} is in sync and has nothing left to apply"


class DependentLostNetwork(Fact, code="dependent-lost-network"):
    """The group moves with a dependent group that has lost a client network."""

    loss: Text
    dependent: str

    def wording(self) -> str:
        return f"{self.loss}, which its dependent {self.dependent} needs"


class Rebalancing(Fact, code="rebalancing"):
    """The move is part of 'cluster rebalance'."""

    because: Text

    def wording(self) -> str:
        return f"rebalance: {self.because}"


class NotOnPreferredNode(Fact, code="not-on-preferred-node"):
    """A node that the group prefers could take it."""

    is_site: bool = False

    def wording(self) -> str:
        return "it is not in its preferred site" if self.is_site else "it is not on its best available preferred owner"


class NodeIsCrowded(Fact, code="node-is-crowded"):
    """Another node runs fewer groups."""

    node: str

    def wording(self) -> str:
        return f"{self.node} runs more groups than the new node"


class NoLongerWanted(Fact, code="no-longer-wanted"):
    """A failover is denied because the failed resource was taken offline."""

    def wording(self) -> str:
        return "the resource is no longer wanted online"


class BeingTried(Fact, code="being-tried"):
    """A failover is denied because a deployment or a rolling restart is trying the group."""

    operation: int

    def wording(self) -> str:
        return f"operation {self.operation} is trying it on this node"


class FailoversUsed(Fact, code="failovers-used"):
    """How many of the failovers that FailoverThreshold allows the group has used."""

    used: int
    threshold: int
    period_h: int

    def wording(self) -> str:
        if not self.threshold:
            return "FailoverThreshold is 0"
        return f"{self.used or 'none'} of {self.threshold} failovers used in the last {self.period_h} h"


class ThresholdReached(Fact, code="threshold-reached"):
    """A failover is denied because the group has reached its FailoverThreshold."""

    threshold: int
    period_h: int

    def wording(self) -> str:
        if not self.threshold:
            return "its FailoverThreshold is 0; it will be retried there"
        return (
            f"it has reached its FailoverThreshold of {self.threshold} in {self.period_h} h; it will be retried there"
        )


class PreferredNodeAvailable(Fact, code="preferred-node-available"):
    """A node that the group prefers to its owner can take it."""

    node: str
    owner: str
    site: str = ""
    """The preferred site, if the node is not a preferred owner."""
    is_only: bool = True
    """No other node can have triggered the failback."""

    def wording(self) -> str:
        if self.site:
            return f"{self.node} is in its preferred site {self.site} and can take it"
        if self.is_only:
            return f"{self.node} can take it again and is preferred to {self.owner}"
        return (
            f"a node that it prefers to {self.owner} has become available; {self.node} is the best one that can take it"
        )


class NeedsNoQuorum(Fact, code="needs-no-quorum"):
    """The instance may run while its node is not a member."""

    online_ms: int = 0
    """How long it had been online when that was recorded."""

    def wording(self) -> str:
        return f"it needs no quorum (since {self.online_ms} ms)" if self.online_ms else "it needs no quorum"
