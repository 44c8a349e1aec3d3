"""The steps and results of a simulation. They are in the conditional, so that they do not read as events."""

from __future__ import annotations

from clussvc.model.facts.fact import Fact, Text
from clussvc.model.facts.groups.events import GroupEvent
from clussvc.model.service_log.lines import format_remaining, format_time


class NodeWouldGoDown(Fact, code="node-would-go-down"):
    """In a simulation, a node is declared down."""

    node: str
    because: Text

    def wording(self) -> str:
        return f"Node {self.node} would go down: {self.because}."


class NodeWouldJoin(Fact, code="node-would-join"):
    """In a simulation, a node joins the cluster."""

    node: str

    def wording(self) -> str:
        return f"Node {self.node} would be up."


class NodeWouldBePaused(Fact, code="node-would-be-paused"):
    """In a simulation, a node is paused."""

    node: str
    keeps_groups: bool

    def wording(self) -> str:
        effect = ": it would keep its groups and accept no new ones" if self.keeps_groups else " for a drain"
        return f"Node {self.node} would be paused{effect}."


class NodeWouldBeResumed(Fact, code="node-would-be-resumed"):
    """In a simulation, a node is resumed."""

    node: str

    def wording(self) -> str:
        return f"Node {self.node} would be resumed and accept groups again."


class QuorumWouldChange(Fact, code="quorum-would-change"):
    """In a simulation, the quorum configuration changes."""

    cluster: str
    kind: str
    device: str = ""
    is_same_kind: bool = False

    def wording(self) -> str:
        if self.is_same_kind:
            return f"The settings of the {self.kind} of cluster {self.cluster} would change."
        return (
            f"The quorum of cluster {self.cluster} would be a {self.kind}{f' ({self.device})' if self.device else ''}."
        )


class WitnessWouldChange(Fact, code="witness-would-change"):
    """In a simulation, the witness is set or removed."""

    cluster: str
    witness: str = ""
    is_file_share: bool = False

    def wording(self) -> str:
        if not self.witness:
            return f"Cluster {self.cluster} would no longer have a witness."
        kind = "the file share " if self.is_file_share else ""
        return f"The witness of cluster {self.cluster} would be {kind}{self.witness}."


class MaintenanceWouldChange(Fact, code="maintenance-would-change"):
    """In a simulation, maintenance mode begins or ends."""

    kind: str
    object: str
    until_ms: int = 0
    """0 if it ends."""

    def wording(self) -> str:
        if not self.until_ms:
            return f"The {self.kind} {self.object} would no longer be in maintenance mode."
        return f"The {self.kind} {self.object} would be in maintenance mode until {format_time(self.until_ms)}."


class GroupWouldMove(GroupEvent, code="group-would-move"):
    """In a simulation, a group gets another owner."""

    source: str
    target: str
    because: Text

    def wording(self) -> str:
        return f"{self.subject()} would move from {self.source} to {self.target}: {self.because}."


class GroupWouldBePlaced(GroupEvent, code="group-would-be-placed"):
    """In a simulation, a group gets its first owner."""

    node: str
    because: Text

    def wording(self) -> str:
        return f"{self.subject()} would be placed on {self.node}: {self.because}."


class GroupWouldStay(GroupEvent, code="group-would-stay"):
    """In a simulation, a group keeps its owner."""

    node: str
    because: Text

    def wording(self) -> str:
        return f"{self.subject()} would stay on {self.node}: {self.because}."


class GroupWouldStop(GroupEvent, code="group-would-stop"):
    """In a simulation, a group stops because of a constraint."""

    node: str
    because: Text

    def wording(self) -> str:
        return f"{self.subject()} would stop on {self.node}: {self.because}."


class GroupWouldStart(GroupEvent, code="group-would-start"):
    """In a simulation, a group starts after the groups on which it depends."""

    node: str
    providers: tuple[str, ...]

    def wording(self) -> str:
        return f"{self.subject()} would start on {self.node} after {', '.join(self.providers)}."


class ResourceWouldFail(Fact, code="resource-would-fail"):
    """In a simulation, a resource fails until its restarts are used up."""

    resource: str
    node: str
    because: Text

    def wording(self) -> str:
        return f"Resource {self.resource} would fail on {self.node}: {self.because}."


class FailoverWouldWait(Fact, code="failover-would-wait"):
    """In a simulation, a failover is delayed because others have preceded it."""

    left_ms: int

    def wording(self) -> str:
        return f"The next failover would be delayed for {format_remaining(self.left_ms)}."


class GroupOutcome(Fact, code="group-outcome"):
    """In a simulation, a group is blocked, gets a node that is not ready, or fails back later."""

    group: str
    because: Text

    def wording(self) -> str:
        return f"{self.group}: {self.because}."


class InstancesRemain(Fact, code="instances-remain"):
    """In a simulation, a parallel group loses instances with their nodes."""

    group: str
    remaining: int
    total: int

    def wording(self) -> str:
        return f"{self.group}: {self.remaining} of {self.total} {'remains' if self.remaining == 1 else 'remain'}."


class WitnessCredentialWouldChange(Fact, code="witness-credential-would-change"):
    """In a simulation, the credential for the witness is replaced."""

    witness: str

    def wording(self) -> str:
        return f"The credential for the witness {self.witness} would be replaced."
