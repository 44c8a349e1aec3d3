"""The events about the state of a node."""

from __future__ import annotations

from clussvc.model.facts.fact import Fact, Text
from clussvc.model.service_log.lines import format_age, format_duration


class NodeIsUp(Fact, code="node.up"):
    """A node has joined the cluster."""

    node: str

    def wording(self) -> str:
        return f"Node {self.node} is up."


class NodeWentDown(Fact, code="node.down"):
    """A node has failed, and its groups fail over."""

    node: str
    because: Text
    follows_quorum_loss: bool = False
    """No heartbeats could be counted until just before."""

    def wording(self) -> str:
        earlier = " Quorum had only just returned, so the node may have been unreachable for longer."
        return f"Node {self.node} went down: {self.because}.{earlier if self.follows_quorum_loss else ''}"


class NodeWasStopped(Fact, code="node.stopped"):
    """A node has left the cluster in a planned stop."""

    node: str
    because: Text

    def wording(self) -> str:
        return f"Node {self.node} was stopped: {self.because}."


class NodeIsStopping(Fact, code="node.stopping"):
    """A node was asked to stop, and hands its groups over."""

    node: str

    def wording(self) -> str:
        return f"Node {self.node} is stopping; its groups move if another node stays up."


class NodeTrouble(Fact, code="node.trouble"):
    """A node or one of its links has a fault, or a link has recovered."""

    because: Text

    def wording(self) -> str:
        return f"{self.because}."


class NodePaused(Fact, code="node.paused"):
    """A node was cordoned, and accepts no new groups."""

    node: str

    def wording(self) -> str:
        return f"Node {self.node} is paused: it keeps its groups and accepts no new ones."


class NodeDrained(NodePaused, code="node.paused.drain"):
    """A node was cordoned, and its groups move to other nodes."""

    def wording(self) -> str:
        return f"Node {self.node} is paused for a drain."


class NodePausedForPatching(NodePaused, code="node.paused.patching"):
    """A node was cordoned by a patch run."""

    def wording(self) -> str:
        return f"Node {self.node} is paused for patching."


class NodeResumed(Fact, code="node.resumed"):
    """A paused node accepts groups again."""

    node: str

    def wording(self) -> str:
        return f"Node {self.node} was resumed and accepts groups again."


class NodeQuarantined(Fact, code="node.quarantined"):
    """A node has failed too often, and may not rejoin for a while."""

    node: str
    duration_ms: int

    def wording(self) -> str:
        return f"Node {self.node} is quarantined for {format_age(self.duration_ms)}."


class FailedTooOften(Fact, code="failed-too-often"):
    """The node has reached the QuarantineThreshold."""

    failures: int
    period_ms: int

    def wording(self) -> str:
        return f"it failed {self.failures} times within {format_duration(self.period_ms)}"


class QuarantineCleared(Fact, code="node.quarantine-cleared"):
    """The quarantine of a node was ended early."""

    node: str

    def wording(self) -> str:
        return f"The quarantine of node {self.node} was cleared."


class NodeAttributesChanged(Fact, code="node.attributes"):
    """Attributes of a node were set or deleted."""

    node: str
    names: tuple[str, ...]
    transient: bool

    def wording(self) -> str:
        lifetime = "transient" if self.transient else "permanent"
        return f"The {lifetime} attributes of node {self.node} were changed: {', '.join(self.names)}."


class NodeAdded(Fact, code="node.added"):
    """A new node has joined the cluster with a token."""

    node: str
    cluster: str
    number: int

    def wording(self) -> str:
        return f"Node {self.node} became a member of cluster {self.cluster} as node {self.number}."


class TokenPresented(Fact, code="join-token-presented"):
    """The new node had a valid join token."""

    def wording(self) -> str:
        return "it presented a valid join token"


class NodeAddressesChanged(Fact, code="node.addresses"):
    """The addresses or the port of a node have changed."""

    node: str
    addresses: tuple[str, ...]
    port: int

    def wording(self) -> str:
        return f"Node {self.node} now has the addresses {', '.join(self.addresses)} and port {self.port}."


class NodeFileChanged(Fact, code="node-file-changed"):
    """The configuration file of the node was changed."""

    def wording(self) -> str:
        return "its configuration file was changed"


class NodeEvicting(Fact, code="node.evicting"):
    """The eviction of a node has begun."""

    node: str
    cluster: str

    def wording(self) -> str:
        return f"Node {self.node} is being evicted from cluster {self.cluster}."


class NodeEvicted(Fact, code="node.evicted"):
    """A node was removed from the cluster for good."""

    node: str
    cluster: str
    is_replaced: bool

    def wording(self) -> str:
        kept = " Its name and settings are kept for a new machine." if self.is_replaced else ""
        return f"Node {self.node} was evicted from cluster {self.cluster}.{kept}"


# --- Events that only the node's own service log has ------------------------------------------------------------------


class NodeJoined(Fact, code="node.admitted"):
    """This node has joined the cluster."""

    node: str

    def wording(self) -> str:
        return f"{self.node} has joined the cluster."


class NodeReleasing(Fact, code="node.releasing"):
    """This node has left the cluster, and suspends or terminates its resources."""

    node: str
    because: Text
    may_suspend: bool
    keeps_some: bool
    """It has instances that need no quorum."""

    def wording(self) -> str:
        action = "suspending or terminating" if self.may_suspend else "terminating"
        scope = "the resources that need quorum" if self.keeps_some else "all its resources"
        return f"{self.node} is {action} {scope}: {self.because}."


class NodeStoodDown(Fact, code="node.releasing.planned"):
    """This node has stopped its resources in a shutdown of the cluster."""

    node: str
    because: Text
    keeps_some: bool

    def wording(self) -> str:
        scope = "the resources that need quorum" if self.keeps_some else "all its resources"
        return f"{self.node} has stopped {scope}: {self.because}."


class NodeCatchingUp(Fact, code="node.catching-up"):
    """This node replays or receives the Raft log before it joins."""

    node: str
    progress: Text

    def wording(self) -> str:
        return f"{self.node} has not joined yet: {self.progress}."


class NodeStartsAlone(Fact, code="node.starts-alone"):
    """This node starts an instance with QuorumRequired=0 before it has quorum."""

    node: str
    group: str

    def wording(self) -> str:
        return f"{self.node} takes {self.group} from its stored configuration."


class AddressesRefused(Fact, code="node.addresses-refused"):
    """The cluster does not accept the addresses in this node's configuration file."""

    node: str
    refusal: str

    def wording(self) -> str:
        return f"The addresses in the node configuration file of {self.node} cannot be used: {self.refusal}"


class CoordinatorResigned(Fact, code="coordinator.resigned"):
    """This node has passed the role of coordinator on, because its links fail."""

    node: str
    because: Text
    successor: str
    """Empty if any node may take over."""

    def wording(self) -> str:
        return f"{self.node} lets {self.successor or 'another node'} coordinate: {self.because}."
