"""A node's current local state, which is not in the replicated configuration. Status commands show it."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum, unique

from clussvc.model.facts.fact import Text
from clussvc.model.ids import GroupId, NodeId, ResourceId
from clussvc.model.problems import Problem
from clussvc.model.states import HealthFault, NodePhase, ResourceState
from clussvc.model.voting.witness import WitnessTie


@dataclass(frozen=True, slots=True, kw_only=True)
class PeerView:
    """This node's view of a peer."""

    silent_ms: int | None
    """The time since its last heartbeat arrived; None if none has arrived since this service started."""
    lease_ms: int
    """The remaining time of the lease that it granted to this node; 0 if there is none."""
    problem: Text = ""
    """A sentence on why the peer cannot act or is unreachable, as far as this node can tell."""
    released: bool = False
    """Whether its heartbeats say that it has stopped its groups, although the log may not say so yet."""
    cleaning_up: bool = False
    """Whether it has released its groups, but may still be terminating their resources."""
    missing: bool = False
    """Whether it has been silent for longer than a failover should take, here and at every node that this one hears."""
    tcp_only: bool = False
    """Whether no node hears it although its TCP connection lasts. UDP may be blocked, or its service may hang."""
    has_former_lease: bool = False
    """Whether it is up and has not confirmed a shorter lease yet, so that its failure would be detected slowly."""


@unique
class Channel(Enum):
    """A way in which two nodes communicate."""

    HEARTBEATS = "heartbeats"
    """UDP, for leases and failure detection."""
    CONNECTION = "connection"
    """TCP, for the replicated log and for requests."""


@dataclass(frozen=True, slots=True, kw_only=True)
class LinkFault:
    """One channel that fails in one direction between two running nodes."""

    sender: NodeId
    receiver: NodeId
    channel: Channel
    duration_ms: int
    detail: Text = ""
    """The last error of a connection from this node."""

    @property
    def link(self) -> frozenset[NodeId]:
        """Both ends."""
        return frozenset((self.sender, self.receiver))


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeUptime:
    """The uptime and failure count of an up node, as this node observed them."""

    up_ms: int
    """How long the node has been up."""
    losses: int = 0
    """How often it has failed, not counting clean stops, since it was last considered stable."""
    newcomer: bool = False
    """The node has never been up before."""
    silent: bool = False
    """Its last heartbeats are missing, so it may have failed although it has not been declared down."""


@dataclass(frozen=True, slots=True, kw_only=True)
class LocalResourceView:
    """The restart count and last failure of a resource, which only its owner knows."""

    restarts_in_period: int
    last_failure: Text = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class HeldResourceView:
    """The state of a resource that runs on this node with or without quorum."""

    state: ResourceState
    detail: Text = ""
    warnings: Mapping[str, Text] = field(default_factory=dict)
    """The changes to its recorded warnings. An empty text clears one."""
    online_ms: int = field(default=0, compare=False)
    """For how long it has been online, if it is."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SuspensionView:
    """A group that this node holds suspended. Other nodes cannot know about it."""

    cause: Text
    duration_ms: int
    resources: tuple[ResourceId, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class DisksView:
    """The disks of the nodes' data directories."""

    faults: Mapping[NodeId, HealthFault] = field(default_factory=dict)
    """The nodes that cannot write, or whose writes hang."""
    own_error: str = ""
    shortage: frozenset[NodeId] = frozenset()
    """The nodes that cannot write, if the cluster cannot do without them."""
    slow_ms: Mapping[NodeId, int] = field(default_factory=dict)
    """The sync times of the slow disks."""


@dataclass(frozen=True, slots=True, kw_only=True)
class LiveView:
    """A snapshot of one node's local state. It is cheap to create and is never replicated."""

    node: NodeId
    phase: NodePhase
    incarnation: int
    holds_quorum: bool
    quorum_lease_ms: int
    """How long this node may continue to act if it receives no more heartbeats."""
    votes_held: int
    votes_needed: int
    coordinator: NodeId | None
    index: int
    leaderless: bool = False
    """Whether it has had no coordinator for longer than an election takes, so that it gets no reports from peers."""
    peers: Mapping[NodeId, PeerView] = field(default_factory=dict)
    links: tuple[LinkFault, ...] = ()
    """The lasting faults of all links that have an end which this node hears."""
    clones: Mapping[NodeId, str] = field(default_factory=dict)
    """The nodes that a second machine claims to be, each with that machine's MAC address if it is known."""
    heard: frozenset[NodeId] = frozenset()
    """This node and the peers whose heartbeats it receives."""
    running: frozenset[NodeId] = frozenset()
    """Those nodes, and the nodes that they hear."""
    resources: Mapping[ResourceId, LocalResourceView] = field(default_factory=dict)
    suspended: Mapping[GroupId, SuspensionView] = field(default_factory=dict)
    held: Mapping[ResourceId, HeldResourceView] = field(default_factory=dict)
    """The resources of this node's autonomous instances."""
    witness_problem: Text | None = None
    """Why this node cannot reach the witness. Empty if it can; None if there is no witness or it was not
    checked yet.
    """
    witness_tie: WitnessTie | None = None
    """Set only while this node has no quorum."""
    disk_problem: Text | None = None
    """Like ``witness_problem``, for the quorum disk."""
    disks: DisksView = field(default_factory=DisksView)
    trials: Mapping[NodeId, NodeUptime] = field(default_factory=dict)
    """The uptime of each up node."""
    worst_stall_ms: int = 0
    """The longest delay of the core since the node was first admitted after the start of its service."""
    stalls: int = 0
    """How many of those delays lasted at least half a lease."""
    outage_ms: int | None = None
    """For how long the node has been unable to run groups; None if it is a member, or the start is unknown."""
    outage_because: Text = ""
    unreported: Mapping[ResourceId, ResourceState] = field(default_factory=dict)
    """The states of local resources that are online only here or only in the log. Filled in only while the node
    cannot commit them.
    """
    network_fault: Text = ""
    """Why none of this node's addresses can carry heartbeats, as far as its kernel shows that."""
    unfence_failure: Text = ""
    """Why this node could not unfence itself."""
    tie: Text = ""
    """What the fencing tie-breaker is doing about an unreachable peer; empty if there is no tie to break."""
    type_problems: tuple[Problem, ...] = ()
    """What the resource types find wrong with the configuration. The service adds them to the view of the core."""
    host_states: Mapping[ResourceId, tuple[str, ...]] = field(default_factory=dict)
    """By farm, the ``HostStates`` lines of this node's host that its configuration lacks. The service adds them."""
    read_only_switch: str = ""
    """The start flag that keeps the node out of the cluster, if any. The service adds it, like ``outside_unit``."""
    outside_unit: bool = False
    """The machine has a systemd unit for the service, which was started in another way."""
    changed_file: str = ""
    """An installed file of the running release that was replaced or deleted, if any. The service adds it."""
    catching_up: Text = ""
    """The progress of a joining node that replays or receives the replicated log."""
    note: Text = ""
    """A sentence on why the node is not a member; empty if it is."""

    @property
    def coordinates(self) -> bool:
        """Whether this node is the coordinator and holds quorum."""
        return self.holds_quorum and self.coordinator == self.node
