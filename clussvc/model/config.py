"""The replicated cluster configuration, which is identical on all nodes at the same index of the replicated log.

It is one immutable value that only :func:`clussvc.state.apply.entry.apply` changes. It holds the
administrators' settings, the membership, and group ownership with its epochs. Observations that need no consensus
(reachability, restart counters) are not part of it.

Field names and enum values are part of the stored format and cannot be renamed.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field

from clussvc.model.ids import ClusterId, FenceDeviceId, GroupId, NetworkId, NodeId, RequestId, ResourceId
from clussvc.model.index import index_of
from clussvc.model.monitor_messages import RESTART_PENDING_KEY, PropertyValue
from clussvc.model.operations import Operation
from clussvc.model.outages.interruptions import Interruption
from clussvc.model.quorum import Quorum, QuorumKind
from clussvc.model.reports import Report
from clussvc.model.resources.conditions import FAILED_ATTEMPT, RELOAD_DUE, code_in
from clussvc.model.resources.deployments import Revision, RolloutMark
from clussvc.model.resources.failures import IGNORED_FAILURE, NodeFailure
from clussvc.model.resources.replicas import ReplicaStatus, WalHistory
from clussvc.model.resources.resource_type import RegisteredType, TypeFault
from clussvc.model.resources.starts import MEASURED_DELAY, StartRecord
from clussvc.model.resources.stops import DeletedResource, Kill
from clussvc.model.security.api_tokens import ApiToken
from clussvc.model.sentences.details import pending_properties
from clussvc.model.settings import LAN, Timing
from clussvc.model.states import MoveCause, NodeState, ResourceState, StartWait
from clussvc.model.tags import tagged
from clussvc.model.voting.witness import Witness

FAILOVER_TYPE = "failover"
"""GroupType of a group that runs on one node."""
PARALLEL_TYPE = "parallel"
"""GroupType of a group that runs as instances on several nodes at once."""
INSTANCE_SIGN = "#"
"""Separates the name (or id) of a parallel group or one of its resources from the instance number."""

DEFAULT_PRIORITY = 2_000
"""The priority that Windows Server Failover Clustering calls Medium."""

AUTOMATIC_DELAY = -1
"""The stored value of ``FailoverDelay=auto``."""
AUTOMATIC_DELAY_MS_MAX = 120_000
"""The longest wait under ``FailoverDelay=auto``."""

PING_TARGETS = "PingTargets"
"""The private network property that lists the addresses a node must be able to ping on that network."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Interface:
    """A node's report about its own address on one network. :mod:`clussvc.state.nodes.connectivity` derives states from
    it.
    """

    position: int
    """Identifies the network: the index of the address in ``Node.addresses``."""
    address: str
    prefix: int = 0
    """The prefix length of the subnet; 0 if unknown."""
    adapter: str = ""
    """The name of the network interface that has the address; empty if unknown."""
    trouble: str = ""
    """The fault that the node itself detects in the link, the address or the ping targets. Empty if there is none."""
    silent: tuple[NodeId, ...] = ()
    """The nodes that are up but whose heartbeats have stopped arriving on this network, sorted by node number."""


@tagged("Network")
@dataclass(frozen=True, slots=True, kw_only=True)
class Network:
    """A network that connects nodes. It consists of the addresses at the same index of every node's address list."""

    id: NetworkId
    name: str
    position: int
    """The zero-based index in ``Node.addresses``."""
    description: str = ""
    role: int = 3
    """0: unused. 1: internal, for heartbeats and the replicated log. 2: for clients. 3: both."""
    priority: int = 0
    """The replicated log prefers internal networks with a lower number. Ties follow the order of the addresses."""
    address: str = ""
    """The subnet address; empty until a node has reported it."""
    prefix: int = 0
    private: Mapping[str, PropertyValue] = field(default_factory=dict)

    @property
    def internal(self) -> bool:
        """Whether the network carries traffic between nodes."""
        return self.role in (1, 3)

    @property
    def client(self) -> bool:
        """Whether the network carries client traffic."""
        return self.role in (2, 3)

    @property
    def mask(self) -> str:
        """The subnet mask: dotted for IPv4, the prefix length for IPv6, and empty while unknown."""
        if not self.prefix:
            return ""
        if ":" in self.address:
            return str(self.prefix)
        bits = 0xFFFFFFFF << (32 - self.prefix) & 0xFFFFFFFF
        return ".".join(str(bits >> shift & 0xFF) for shift in (24, 16, 8, 0))

    @property
    def ping_targets(self) -> tuple[str, ...]:
        """Addresses of which a node must reach at least one. If there are none, only the link state counts."""
        value = next((each for name, each in self.private.items() if name.casefold() == PING_TARGETS.casefold()), ())
        return value if isinstance(value, tuple) else (value,) if isinstance(value, str) and value else ()


def default_network(position: int) -> Network:
    """Return the network at that index with all default settings."""
    return Network(
        id=NetworkId(f"network-{position + 1}"),
        name=f"Cluster Network {position + 1}",
        position=position,
    )


@tagged("Node")
@dataclass(frozen=True, slots=True, kw_only=True)
class Node:
    """A cluster member, whether it is up or down."""

    id: NodeId
    name: str
    addresses: tuple[str, ...]
    """Host addresses, one for each heartbeat network, in order of preference."""
    port: int
    """The UDP port for heartbeats, which is also the TCP port for streams."""
    admin_port: int = 0
    """The TCP port for remote administration; 0 if disabled."""
    voter: bool = False
    up: bool = False
    joining: bool = True
    """True until the node is admitted for the first time."""
    paused: bool = False
    incarnation: int = 0
    """Incremented by every admission (rule R2)."""
    boot: int = 0
    """The boot counter of the admitted process."""
    attempt: int = 0
    """The number of the admission request that was granted during that boot."""
    stopping: bool = False
    """The node was asked to stop. It hands over its groups and accepts no new ones."""
    down_because: str = ""
    evicting: bool = False
    """An administrator is evicting the node. It loses its vote once all up nodes agree on the current voters, and is
    then removed.
    """
    description: str = ""
    private: Mapping[str, PropertyValue] = field(default_factory=dict)
    losses: tuple[int, ...] = ()
    """The wall-clock times in ms at which the node failed without a clean stop, as long as they count towards
    quarantine.
    """
    interruptions: tuple[Interruption, ...] = ()
    """Its latest pauses, lease losses and crashes, oldest first."""
    quarantined_until_ms: int = 0
    """The node is not admitted before this wall-clock time because it failed too often; 0 if not quarantined."""
    fence_failure: str = ""
    """Why the last attempt to fence this incarnation failed. Cleared when it no longer has to be fenced."""
    interfaces: tuple[Interface, ...] = ()
    """This incarnation's latest report on each of its addresses. If empty, all addresses are assumed to work."""
    unsettled: bool = False
    """This incarnation was up when the quorum changed from a majority to a disk, and may still be using leases from the
    majority (docs/decisions/change-of-quorum.md).
    """
    lacking: tuple[str, ...] = ()
    """The case-folded names of the cluster's resource types that are not installed on the node, as last reported."""
    type_faults: Mapping[str, TypeFault] = field(default_factory=dict)
    """The types that are installed but broken or of another version, by case-folded name."""
    drained: tuple[GroupId, ...] = ()
    """The groups that were drained when the node was paused. They move back when it is resumed."""
    withheld: tuple[GroupId, ...] = ()
    """The groups that patching has stopped on the paused node, and that must not return yet."""
    paused_by_patch: bool = False
    """Only patching has paused the node, so patching may resume it."""
    unready: Mapping[ResourceId, str] = field(default_factory=dict)
    """Why the node could not take over these resources from their owners, as last reported (a missing program, for
    example).
    """
    quorum_trouble: str = ""
    """Why the node cannot use the quorum disk or the witness, as it last reported; empty if it can."""
    quorum_paths: str = ""
    """Which of its paths to a multipath quorum disk are lost, and the remedy, as it last reported; empty if none."""
    needed_lease_ms: int = 0
    """The lease that the node last reported it needs under the timing profile ``auto``; 0 before its first report."""
    needed_lease_because: str = ""
    down_ms: int = 0
    """The wall-clock time at which the node was declared down; 0 while it is up."""
    stopped: bool = False
    """The node is down after a clean stop."""
    limits: tuple[str, ...] = ()
    """The node's capacity as ``name=amount``. A name that is not listed is unlimited."""
    attributes: Mapping[str, str] = field(default_factory=dict)
    """The permanent node attributes, which administrators and OCF agents set."""
    transient_attributes: Mapping[str, str] = field(default_factory=dict)
    """The node attributes with the lifetime ``reboot``. They take precedence over permanent ones of the same name."""
    site: str = ""
    """The common property Site. Read it with :func:`clussvc.model.sites.site_of`, which knows the private one too."""
    fence_pending: bool = False
    """The node is down, and is still to be fenced."""
    fence_ms: int = 0
    """How long its fence devices last took to power it off; 0 if unknown."""
    second_copies: Mapping[ResourceId, str] = field(default_factory=dict)
    """What the node's probes have found of resources that the cluster runs elsewhere."""
    unfence_failure: str = ""
    """Why this incarnation could not unfence itself, as it last reported."""
    self_fence_methods: tuple[str, ...] = ()
    """The methods that the node last reported as armed while ``Config.self_fencing`` is on."""
    self_fence_lost: tuple[str, ...] = ()
    """The methods that it has had since self-fencing was last enabled, and lacks now."""
    self_fence_detail: str = ""
    """Why it lacks a method."""
    replacing: bool = False
    """Its eviction leaves a vacant node with its name and settings."""
    vacant: bool = False
    """It stands for a replaced node, and no machine has joined as it yet."""
    weight: int = 1
    """0 if the node must not vote (NodeWeight). ``voter`` follows when the voters can be changed safely."""
    secret_properties: tuple[str, ...] = ()
    """The private properties that the user has marked as secret."""

    @property
    def state(self) -> NodeState:
        """The state shown to administrators."""
        if self.up:
            return NodeState.PAUSED if self.paused else NodeState.UP
        return NodeState.JOINING if self.joining else NodeState.DOWN


@dataclass(frozen=True, slots=True, kw_only=True)
class Move:
    """A pending move: a change of ownership that is decided and waits for the owner to release the group."""

    to: NodeId | None
    """The target node. If None, the coordinator chooses one when the group is released."""
    cause: MoveCause
    because: str
    bring_online: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class FailoverRequest:
    """The owner's request to fail the group over because the restart policy of a resource is exhausted."""

    resource: ResourceId
    because: str
    at_ms: int
    """The owner's wall-clock time in milliseconds since 1970."""


@tagged("Group")
@dataclass(frozen=True, slots=True, kw_only=True)
class Group:
    """A resource group, the unit of failover: resources that always run together on one node.

    A *parallel* group never has an owner. It is the parent of its instances, which are groups with their own owners and
    epochs and which inherit its settings (docs/decisions/groups.md).
    """

    id: GroupId
    name: str
    group_type: str = FAILOVER_TYPE
    max_instances: int = 0
    """The maximum number of instances of a parallel group; 0 means one on every possible owner."""
    quorum_required: str = "auto"
    autonomous: bool = False
    """The group runs without quorum. An instance has the value that its parent had when it was assigned."""
    instance_of: GroupId | None = None
    """The parallel group that this group is an instance of, or None."""
    instance: int = 0
    """The instance number, starting at 1."""
    description: str = ""
    persistent_state: bool = False
    failover_threshold: int = 10
    failover_period_h: int = 6
    auto_failback: bool = False
    failback_window_start_h: int = -1
    failback_window_end_h: int = -1
    failback_delay_s: int = 10
    """How long a node must have been up before the group fails back to it; see
    :mod:`clussvc.groups.planning.failback_delay`.
    """
    failover_delay_s: int = 0
    """How long the group waits for a silent owner; see :mod:`clussvc.groups.planning.failover_delay`."""
    failover_delay_was_set: bool = False
    """An administrator has set it, so a 0 is not the former default."""
    recovery_time_ms: int = 0
    """The longest outage that the loss of its node should cause; 0 if none is declared."""
    suspend_timeout_s: int = 60
    """How long the group may stay suspended on a node that has lost its lease. 0 terminates it at once."""
    min_healthy_s: int = 10
    """How long an instance must stay healthy in a deployment or a rolling restart."""
    revisions: tuple[Revision, ...] = ()
    revision_files: Mapping[str, str] = field(default_factory=dict, repr=False)
    """The configuration files of the revisions by digest, including the secret ones."""
    rollout: RolloutMark | None = None
    anti_affinity: tuple[str, ...] = ()
    strict_anti_affinity: tuple[str, ...] = ()
    priority: int = DEFAULT_PRIORITY
    uses: tuple[str, ...] = ()
    """What the group uses of its node's limits, as ``name=amount``."""
    firm_dependencies: tuple[str, ...] = ()
    """The names of provider groups, as in the next three fields."""
    firm_local_dependencies: tuple[str, ...] = ()
    soft_dependencies: tuple[str, ...] = ()
    soft_local_dependencies: tuple[str, ...] = ()
    node_conditions: tuple[str, ...] = ()
    """Conditions on node attributes, all of which must hold where the group runs."""
    failover_order: str = "next"
    failover_follows: str = ""
    """The name of the group whose node is the first choice in a failover."""
    preferred_site: str = ""
    """The site in which the group starts; empty for the cluster's."""
    site_failover: str = "automatic"
    """``manual`` if only an administrator may move the group to another site."""
    preferred_owners: tuple[NodeId, ...] = ()
    private: Mapping[str, PropertyValue] = field(default_factory=dict)
    owner: NodeId | None = None
    """The owner under ``epoch``, or the last owner if the group is ``released``."""
    epoch: int = 0
    tenure: int = 0
    """Identifies an unbroken ownership by one node, across epochs. It changes when the group is assigned to another
    node, or exchanges resources with another group. A suspended group resumes only if it is unchanged (rule R1).
    """
    awaits_owner: bool = False
    """The group was released because its owner fell silent, so its FailoverDelay applies."""
    awaits_fence: bool = False
    """Its last owner fell silent while a resource needed a fence, and is not yet known to run nothing."""
    overlap: str = ""
    """Where and why it may last have run on two nodes at once. Kept until an administrator clears it."""
    measured_wait_ms: int = 0
    """While it awaits its owner: the wait that the coordinator has chosen for ``FailoverDelay=measured``."""
    start_ms: int = 0
    """How long the last start took. It is reported only for ``FailoverDelay=auto``."""
    released: bool = True
    """True once the owner has released the group, was declared down or was readmitted. Only a released group can be
    assigned.
    """
    released_because: str = ""
    released_cause: MoveCause = MoveCause.FIRST_PLACEMENT
    move: Move | None = None
    failover: FailoverRequest | None = None
    failovers: tuple[int, ...] = ()
    """The wall-clock times in ms of failovers caused by the group's own failures (the fail count), limited to the
    newest FAILOVER_HISTORY_MAX.
    """
    network_failovers: tuple[int, ...] = ()
    """The times at which the group left a node whose client network had failed."""
    halted: bool = False
    """The group failed over too often and stays offline until it or one of its resources is brought online."""
    placed_because: str = ""
    moved_by_hand: bool = False
    """The last move was manual, so automatic failback leaves the group where it is."""
    homecoming: bool = False
    """Failback is pending: since the group was placed, a node that it prefers to its owner came up or was resumed.

    As in MSCS, only such an event triggers failback. Otherwise a group that failed on its preferred node would return
    there immediately.
    """
    separation_pending: bool = False
    """The group shared its node with another of its anti-affinity class when a node came up or was resumed."""
    wait: StartWait = StartWait.NONE
    wait_since_ms: int = 0
    """The wall-clock time at which ``wait`` began."""
    may_resume: bool = False
    """Its last owner may hold it suspended. Set only for groups that have providers or dependents."""
    dependency_moves: tuple[int, ...] = ()
    """The wall-clock times at which it last changed its node to follow a provider or a node condition."""
    secret_properties: tuple[str, ...] = ()
    """The private properties that the user has marked as secret."""

    @property
    def waiting(self) -> bool:
        """Whether the owner must not start the group yet."""
        return self.wait is not StartWait.NONE

    @property
    def provider_names(self) -> tuple[str, ...]:
        """The names in all four lists of dependencies."""
        firm = self.firm_dependencies + self.firm_local_dependencies
        return firm + self.soft_dependencies + self.soft_local_dependencies

    @property
    def anti_affinity_classes(self) -> frozenset[str]:
        """The soft anti-affinity classes. Like all names, they are case-insensitive."""
        return frozenset(name.strip().casefold() for name in self.anti_affinity if name.strip())

    @property
    def owned(self) -> NodeId | None:
        """The node that may run the group now."""
        return None if self.released else self.owner

    @property
    def parallel(self) -> bool:
        """Whether the group runs as instances and has no owner itself."""
        return self.group_type == PARALLEL_TYPE


@dataclass(frozen=True, slots=True, kw_only=True)
class ReloadFailure:
    """A change of private properties that a running resource has rejected."""

    node: str
    reason: str
    last_good: Mapping[str, PropertyValue | None]
    """The values that the resource gets instead of the configured ones, on any node. None: not set."""

    @property
    def summary(self) -> str:
        """A description that follows the name of the resource in a sentence."""
        names = ", ".join(self.last_good)
        return f"could not reload {names} on {self.node} and keeps the previous values: {self.reason.rstrip('.')}"


@tagged("Resource")
@dataclass(frozen=True, slots=True, kw_only=True)
class Resource:
    """A managed resource that can be online on one node, such as an IP address, a process or a script."""

    id: ResourceId
    name: str
    type: str
    group: GroupId
    instance_of: ResourceId | None = None
    """The resource of a parallel group that this resource is an instance of, or None."""
    description: str = ""
    separate_monitor: bool = False
    enabled: bool = True
    """A disabled resource and its dependents stay offline when their group is brought online."""
    persistent_state: bool = False
    looks_alive_poll_interval_ms: int | None = None
    """None uses the type's interval. 0 relies on events alone."""
    is_alive_poll_interval_ms: int | None = None
    restart_action: int = 2
    """0: do not restart. 1: restart, never affect the group. 2: restart, then fail the group over."""
    restart_threshold: int = 3
    restart_period_ms: int = 900_000
    retry_period_on_failure_ms: int | None = None
    """None lets the owner choose the backoff; see :mod:`clussvc.groups.resources.restart_policy`."""
    pending_timeout_ms: int = 180_000
    required_mounts: tuple[str, ...] = ()
    fencing_required: str = "auto"
    disk_protection: str = ""
    """What it last reported about its present disks; see :mod:`clussvc.model.resources.data.disk_protection`."""
    alternatives: tuple[tuple[ResourceId, ...], ...] = ()
    """Alternative sets of dependencies, of which one must be fully online. A dependency that is in no set is always
    required.
    """
    depends_on: tuple[ResourceId, ...] = ()
    possible_owners: tuple[NodeId, ...] | None = None
    """None means every node."""
    private: Mapping[str, PropertyValue] = field(default_factory=dict)
    state: ResourceState = ResourceState.OFFLINE
    """The state that the owner last reported under the group's epoch."""
    detail: str = ""
    online_ticket: int = 0
    """Incremented whenever an administrator brings the resource online. The owner then resets its fail count."""
    fail_ticket: int = 0
    """Incremented by the command /fail. The owner then treats the resource as failed."""
    restarting: bool = False
    """A restart was requested. The owner stops the resource, and its report of that clears this flag."""
    maintenance: bool = False
    """Maintenance mode of this resource: failures are ignored while it is online."""
    in_step: tuple[NodeId, ...] = ()
    """For a primary resource, the synchronous set: the nodes whose replicas have every commit. Only these nodes may own
    the resource. If the set is empty, any node may.
    """
    term: int = 0
    """Incremented whenever a replica is promoted."""
    standings: tuple[ReplicaStatus, ...] = ()
    """The last reported status of each replica."""
    history: WalHistory | None = None
    """The recorded WAL position and timelines of the database for which this is the primary resource."""
    unproven: int = 0
    """The number (``Config.changes``) of the change that created or reconfigured the resource. It is reset to 0 once
    the resource has run with those values.
    """
    reload_failure: ReloadFailure | None = None
    """Kept until an administrator next sets private properties."""
    pinned: Mapping[str, PropertyValue | None] = field(default_factory=dict, repr=False)
    """The values that it keeps instead of the configured ones until a deployment or a restart reaches it."""
    replaced: Mapping[str, PropertyValue | None] = field(default_factory=dict, repr=False)
    """The values that it had before they were set during its present run."""
    warnings: Mapping[str, str] = field(default_factory=dict)
    """The warnings that the resource has raised during its latest run, by key."""
    failures: tuple[NodeFailure, ...] = ()
    """The latest failure on each node, oldest first. Cleared when an administrator brings the resource online."""
    start: StartRecord | None = None
    """None until a start has been measured."""
    since_ms: int = 0
    """The wall-clock time at which it last came online or ceased to be; 0 if unknown."""
    secret_properties: tuple[str, ...] = ()
    """The private properties that the user has marked as secret."""

    @property
    def active_warnings(self) -> tuple[str, ...]:
        """The distinct texts of the resource's warnings; none while it is offline."""
        if not self.warnings or self.state is ResourceState.OFFLINE:
            return ()
        hidden = (IGNORED_FAILURE, RESTART_PENDING_KEY, FAILED_ATTEMPT, RELOAD_DUE)
        return tuple(dict.fromkeys(text for key, text in self.warnings.items() if code_in(key) not in hidden))

    @property
    def restart_pending(self) -> str:
        """A clause that names the changes that wait for a restart of the running resource; empty if there are none."""
        return self.warnings.get(RESTART_PENDING_KEY, "") if self.state is ResourceState.ONLINE else ""

    def awaits_restart_for(self, name: str) -> bool:
        """Return whether a change of this private property waits for a restart of the running resource."""
        return name in pending_properties(self.restart_pending)

    @property
    def warning_messages(self) -> tuple[str, ...]:
        """One sentence for a failed reload and one for each active warning."""
        failed = [f"Resource {self.name} {self.reload_failure.summary}."] if self.reload_failure else []
        return (*failed, *(f"Resource {self.name} warns: {text.rstrip('.')}." for text in self.active_warnings))

    @property
    def effective_private(self) -> dict[str, PropertyValue]:
        """The private properties that the resource runs with. After a failed reload, these are the last good values."""
        values = {**self.private, **self.pinned, **(self.reload_failure.last_good if self.reload_failure else {})}
        return {name: value for name, value in values.items() if value is not None}


@dataclass(frozen=True, slots=True, kw_only=True)
class Checkpoint:
    """A checkpoint: a file or directory that moves with a resource, with its last saved content."""

    id: str
    resource: ResourceId
    path: str
    secret: bool = False
    """The content is encrypted wherever the configuration is stored."""
    node: NodeId | None = None
    """The node that last saved the checkpoint, or None. The checkpoint is never restored on that node, whose local
    files can only be newer.
    """
    version: int = 0
    """Incremented on every save."""
    content: str = ""
    """An opaque archive that only monitors read (:mod:`clussvc.system.archives`)."""


@tagged("FenceDevice")
@dataclass(frozen=True, slots=True, kw_only=True)
class FenceDevice:
    """A fence device (STONITH): an agent from the fence-agents collection, with the parameters to power off
    one node.
    """

    id: FenceDeviceId
    name: str
    node: NodeId
    """The node that the device powers off."""
    agent: str
    """The program name (``fence_ipmilan``) or its absolute path."""
    action: str = "reboot"
    """``off`` leaves the node powered off. ``reboot`` powers it on again once it is known to be off."""
    order: int = 100
    """The fencing level. Levels are tried in ascending order, and all devices of a level must succeed."""
    timeout_ms: int = 20_000
    """The timeout for one run of the agent."""
    enabled: bool = True
    """A disabled device is never used to fence a node."""
    verify: bool = True
    """Fencing succeeds only when the agent's ``status`` action confirms that the node is off."""
    description: str = ""
    private: Mapping[str, PropertyValue] = field(default_factory=dict)
    """The agent's parameters, named as in its metadata."""
    secret_properties: tuple[str, ...] = ()
    """The private properties that the user has marked as secret."""


@dataclass(frozen=True, slots=True, kw_only=True)
class JoinToken:
    """A single-use permission to join the cluster. The cluster stores only a hash of its secret."""

    id: str
    secret_sha256: str
    expires_ms: int
    """Wall-clock time in milliseconds since 1970."""
    node_name: str = ""
    """The only node that may use the token; empty for any node."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Certificate:
    """An administrator's certificate; see :mod:`clussvc.state.apply.credentials.certificates`."""

    name: str
    key: str
    """A prefix of the SHA-256 of the public key. Empty stands for all unrecorded certificates with that name."""
    role: str = ""
    revoked: bool = False


@tagged("Config")
@dataclass(frozen=True, slots=True, kw_only=True)
class Config:
    """The complete replicated state. It is never modified in place."""

    cluster: ClusterId
    name: str
    timing: Timing = LAN
    """Derived from the timing profile and the quorum; see :meth:`Quorum.timing_of`."""
    quorum: Quorum = field(default_factory=Quorum)
    witness: Witness = field(default_factory=Witness)
    witness_credential: str = field(default="", repr=False)
    """The secret for a witness that has a URL."""
    dynamic_votes: bool = False
    """Nodes that are down or stopping lose their vote, and regain it when they are up."""
    description: str = ""
    private: Mapping[str, PropertyValue] = field(default_factory=dict)
    utc_offset_min: int = 0
    """The UTC offset of the cluster's local time, for failback windows."""
    time_zone: str = ""
    """Takes the place of that offset."""
    default_group: GroupId | None = None
    next_node_id: int = 1
    voters_version: int = 0
    timing_version: int = 0
    """The ``voters_version`` of the last change to a faster timing.

    A node that reports this version or a later one uses ``timing`` or an earlier, faster timing. A node that last
    reported an earlier version may still use any slower timing.
    """
    longest_lease_ms: int = 0
    """A lease whose derived timing is at least as slow as every timing that the cluster has used. 0 means that none was
    slower than ``wan``.
    """
    witness_timing_changes: int = 0
    """The changes of the timing since the witness was opened. Each raised ``voters_version`` and left it open."""
    lease_because: str = ""
    """Why the timing profile ``auto`` selected the current lease."""
    minimum_lease_ms: int = 0
    maximum_lease_ms: int = 0
    timing_quiet_period_s: int = 300
    settling_version: int = 0
    """A node that has reported this ``voters_version`` or a later one relies on the quorum disk alone."""
    nodes: Mapping[NodeId, Node] = field(default_factory=dict)
    groups: Mapping[GroupId, Group] = field(default_factory=dict)
    resources: Mapping[ResourceId, Resource] = field(default_factory=dict)
    tokens: Mapping[str, JoinToken] = field(default_factory=dict)
    fence_devices: Mapping[FenceDeviceId, FenceDevice] = field(default_factory=dict)
    networks: Mapping[NetworkId, Network] = field(default_factory=dict)
    """The networks that differ from the defaults. :attr:`all_networks` includes the others."""
    fencing_required: bool = False
    """If true, an unreachable node that has fence devices counts as down only after it was fenced or an administrator
    confirmed that it is down.
    """
    fencing_delay_s: int = 5
    """How long a node must be unreachable before it is fenced."""
    fencing_tie_breaker: bool = False
    """If true, either of two nodes may continue alone after it has fenced the other."""
    fencing_tie_delay_s: int = 0
    """How long the node that is not preferred waits before it fences; 0 means the Timeout of its own fence devices."""
    self_fencing: str = ""
    """The method of ``cluster self-fence enable``, or empty. It is no property, so no file or undo can arm a node."""
    enforced_anti_affinity: bool = False
    """If true, all anti-affinity classes are strict."""
    preferred_site: str = ""
    """The site that wins a tie, and in which groups without a preferred site of their own start."""
    quarantine_threshold: int = 0
    """A node is quarantined after this many failures within the period; 0 disables quarantine."""
    quarantine_period_s: int = 3_600
    quarantine_duration_s: int = 7_200
    evicted: tuple[NodeId, ...] = ()
    level: int = 0
    """The functional level, which limits the formats that nodes may write; see :mod:`clussvc.model.levels`. The default
    is how stored configurations without this field decode.
    """
    types: Mapping[str, RegisteredType] = field(default_factory=dict)
    """The resource types by case-folded name."""
    checkpoints: Mapping[str, Checkpoint] = field(default_factory=dict)
    """Checkpoints by id."""
    holds: Mapping[str, int] = field(default_factory=dict)
    """The wall-clock end of each maintenance period; see :mod:`clussvc.model.outages.maintenance_mode`. A period
    lasts until its end is committed to the replicated log.
    """
    holds_left: Mapping[str, int] = field(default_factory=dict)
    """The milliseconds that each maintenance period had left when this value was written. Where present, this value
    determines the end of the period, instead of the wall-clock time in ``holds``.
    """
    deleted: Mapping[ResourceId, DeletedResource] = field(default_factory=dict)
    """The deleted resources that are still stopping."""
    kills: tuple[Kill, ...] = ()
    """The latest kills during planned stops."""
    operations: tuple[Operation, ...] = ()
    """The running and the latest finished operations, in the order of their numbers."""
    patch_scheduled_ms: int = 0
    """When the patch schedule was last changed. Earlier windows do not count."""
    tenures: int = 0
    """The highest ``Group.tenure`` so far. No number is used twice."""
    outage_reported_ms: int = 0
    """When the last outage of the whole cluster was recorded, so that the other nodes' reports do not repeat it."""
    key_exchanges: int = 0
    """The number of key rotations started. After the first one, only recorded certificates are valid."""
    certificates: tuple[Certificate, ...] = ()
    certificate_expiry_ms: Mapping[str, int] = field(default_factory=dict)
    """For the key of a recorded certificate, when its latest renewal expires."""
    certificates_forgotten: bool = False
    """Records were dropped from the full table, so only recorded certificates are valid."""
    api_tokens: tuple[ApiToken, ...] = ()
    """The tokens of the HTTP API."""
    token_groups: Mapping[str, tuple[GroupId, ...]] = field(default_factory=dict)
    """The groups of each deploy token, by its name. They may have been deleted since."""
    changes: int = 0
    """The number of value changes. A restore uses it to check that the node's event history
    is complete.
    """
    recent: Mapping[RequestId, Report | None] = field(default_factory=dict)
    """Recently applied request ids with their refusals, oldest first. Makes a repeated proposal take effect once (rule
    R1).
    """
    secret_properties: tuple[str, ...] = ()
    """The private properties that the user has marked as secret."""

    # --- Queries (each is a lookup or a short scan) -------------------------------------------------------------------

    @property
    def voters(self) -> frozenset[NodeId]:
        """The nodes that grant leases and whose votes can declare a node down."""
        return frozenset(node.id for node in self.nodes.values() if node.voter)

    @property
    def all_stopping(self) -> bool:
        """Whether every node that is up is stopping, as in a shutdown of the whole cluster."""
        return all(node.stopping for node in self.nodes.values() if node.up)

    @property
    def fencing_breaks_ties(self) -> bool:
        """Whether fencing takes the place of a witness (docs/decisions/fencing.md)."""
        return self.fencing_tie_breaker and not self.witness.configured and self.quorum.kind is QuorumKind.MAJORITY

    @property
    def has_arbiter(self) -> bool:
        """Whether a witness, or fencing in its place, can be opened for an even number of voters."""
        return self.witness.configured or (self.fencing_breaks_ties and len(self.nodes) == 2)

    @property
    def witness_open(self) -> bool:
        """Whether the witness or fencing may break a tie for the current ``voters_version``, or already has."""
        in_use = self.witness.configured or self.fencing_breaks_ties
        return in_use and self.witness.opened + self.witness_timing_changes == self.voters_version

    @property
    def all_networks(self) -> tuple[Network, ...]:
        """Every network on which any node has an address, in address order."""
        count = max((len(node.addresses) for node in self.nodes.values()), default=0)
        stored = {network.position: network for network in self.networks.values()}
        return tuple(stored.get(position) or default_network(position) for position in range(count))

    @property
    def internal_positions(self) -> tuple[int, ...]:
        """The address indexes of the internal networks, in order of preference."""
        internal = [network for network in self.all_networks if network.internal]
        return tuple(each.position for each in sorted(internal, key=lambda each: (each.priority, each.position)))

    def setting(self, name: str) -> str:
        """Return a private cluster property as text, ignoring the case of its name. Empty if it is not set."""
        value = next((value for each, value in self.private.items() if each.casefold() == name.casefold()), "")
        return ",".join(value) if isinstance(value, tuple) else str(value).strip()

    def network_named(self, name: str) -> Network | None:
        """Find a network by name (case-insensitive) or id."""
        wanted = name.casefold()
        for network in self.all_networks:
            if network.name.casefold() == wanted:
                return network
        return next((network for network in self.all_networks if network.id == name), None)

    def node_named(self, name: str) -> Node | None:
        """Find a node by name (case-insensitive) or number."""
        wanted = name.casefold()
        for node in self.nodes.values():
            if node.name.casefold() == wanted:
                return node
        return self.nodes.get(NodeId(int(name))) if name.isdecimal() else None

    def group_named(self, name: str) -> Group | None:
        """Find a group by name (case-insensitive) or id."""
        found = index_of(self.groups).ids.get(name.casefold())
        return self.groups.get(GroupId(name) if found is None else found)

    def resource_named(self, name: str) -> Resource | None:
        """Find a resource by name (case-insensitive) or id."""
        found = index_of(self.resources).ids.get(name.casefold())
        return self.resources.get(ResourceId(name) if found is None else found)

    def quarantined(self, node: Node, at_ms: int) -> bool:
        """Return whether the node is quarantined at that wall-clock time.

        Quarantine does not apply while no other node is up, because a flapping node is better than none.
        """
        if node.quarantined_until_ms <= at_ms:
            return False
        return any(other.up for other in self.nodes.values() if other.id != node.id)

    def fence_device_named(self, name: str) -> FenceDevice | None:
        """Find a fence device by name (case-insensitive) or id."""
        wanted = name.casefold()
        for device in self.fence_devices.values():
            if device.name.casefold() == wanted:
                return device
        return self.fence_devices.get(FenceDeviceId(name))

    def fence_devices_of(self, node: NodeId) -> list[FenceDevice]:
        """Return the fence devices of a node in the order in which they are tried."""
        return sorted((each for each in self.fence_devices.values() if each.node == node), key=lambda each: each.order)

    def resources_of(self, group: GroupId) -> Iterator[Resource]:
        """Return the resources of a group in order of creation."""
        return (self.resources[each] for each in index_of(self.resources).members.get(group, ()))

    def instances_of(self, group: GroupId) -> list[Group]:
        """Return the instances of a parallel group, sorted by number."""
        found = (self.groups[each] for each in index_of(self.groups).members.get(group, ()))
        return sorted(found, key=lambda each: each.instance)

    @property
    def parallel_groups(self) -> list[Group]:
        """The parallel groups in order of creation."""
        return [self.groups[each] for each in index_of(self.groups).parallel]

    def resources_by_group(self) -> dict[GroupId, list[Resource]]:
        """Return all resources by group in one pass, for callers that visit every group."""
        found: dict[GroupId, list[Resource]] = {group: [] for group in self.groups}
        for resource in self.resources.values():
            found[resource.group].append(resource)
        return found

    def groups_owned_by(self, node: NodeId) -> list[Group]:
        """Return the groups that the node currently owns."""
        return [group for group in self.groups.values() if not group.released and group.owner == node]

    @property
    def quorum_device_description(self) -> str:
        """The phrase "the quorum disk" or "the witness", for messages; empty if the cluster has neither."""
        if self.quorum.on_disk:
            return "the quorum disk"
        return "the witness" if self.witness.configured else ""

    def active_rollouts(self) -> list[RolloutMark]:
        """Return the marks of the running operations."""
        numbers = {operation.number for operation in self.operations if not operation.ended}
        marks = (group.rollout for group in self.groups.values()) if numbers else ()
        return [mark for mark in marks if mark is not None and mark.operation in numbers]

    def follows_outage(self, at_ms: int) -> bool:
        """Return whether a silent node that is declared down at that time may have failed in the last outage."""
        return 0 < self.outage_reported_ms <= at_ms <= self.outage_reported_ms + 3 * self.timing.down_after_ms() // 2

    def node_name(self, node: NodeId | None) -> str:
        """Return the display name of a node, even if it was evicted."""
        if node is None:
            return "(none)"
        known = self.nodes.get(node)
        return known.name if known else f"node {node}"


def failovers_in_period(group: Group, now_ms: int, *, of_networks: bool = False) -> list[int]:
    """Return the wall-clock times of the failovers within the FailoverPeriod that ends now, oldest first.

    ``of_networks`` selects failovers caused by network failures instead of the group's own failures.

    Node clocks can differ, but the order in the log is reliable, so each time is capped at the next one. A time in the
    future came from a wrong clock and is not counted.
    """
    since_ms = now_ms - group.failover_period_h * 3_600_000
    found: list[int] = []
    for noted_ms in reversed(group.network_failovers if of_networks else group.failovers):
        at_ms = min(noted_ms, found[-1]) if found else noted_ms
        if at_ms <= since_ms:
            break
        if at_ms <= now_ms:
            found.append(at_ms)
    return found[::-1]


def failback_window_open(group: Group, local_hour: int) -> bool:
    """Return whether the group may fail back in that hour (0-23) of cluster time.

    Without a window it always may. The window is [start, end), and spans midnight if start is after end (as in MSCS).
    """
    start, end = group.failback_window_start_h, group.failback_window_end_h
    if start < 0 or end < 0 or start == end:
        return True
    if start < end:
        return start <= local_hour < end
    return local_hour >= start or local_hour < end


def failover_delay_ms(group: Group) -> int:
    """Return the group's FailoverDelay. ``measured`` has a value here only while the group awaits its owner."""
    if group.failover_delay_s == MEASURED_DELAY:
        return group.measured_wait_ms
    if group.failover_delay_s == AUTOMATIC_DELAY:
        return min(group.start_ms, AUTOMATIC_DELAY_MS_MAX)
    return group.failover_delay_s * 1_000
