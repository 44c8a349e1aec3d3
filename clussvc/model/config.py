"""The replicated cluster configuration, which is identical on all nodes at the same index of the replicated log.

It is one immutable value that only :func:`clussvc.state.apply.entry.apply` changes. It holds the
administrators' settings, the membership, and group ownership with its epochs. Observations that need no consensus
(reachability, restart counters) are not part of it.

Field names and enum values are part of the stored format and cannot be renamed.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field

from clussvc.model.facts.fact import Text
from clussvc.model.ids import ClusterId, FenceDeviceId, GroupId, NetworkId, NodeId, RequestId, ResourceId
from clussvc.model.index import index_of
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.credentials import Certificate, JoinToken
from clussvc.model.objects.fence_devices import FenceDevice
from clussvc.model.objects.groups import Group
from clussvc.model.objects.networks import Network, default_network
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Checkpoint, Resource
from clussvc.model.operations import Operation
from clussvc.model.outages.ledger import EMPTY_LEDGER, Ledger
from clussvc.model.outages.open_incidents import AlertState
from clussvc.model.quorum import Quorum, QuorumKind
from clussvc.model.reports import Report
from clussvc.model.resources.deployments import RolloutMark
from clussvc.model.resources.resource_type import RegisteredType
from clussvc.model.resources.stops import DeletedResource, Kill
from clussvc.model.security.api_tokens import ApiToken
from clussvc.model.settings import LAN, Timing
from clussvc.model.tags import tagged
from clussvc.model.voting.witness import Witness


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
    lease_because: Text = ""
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
    alerts: AlertState = field(default_factory=AlertState)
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
    outages: Ledger = field(default=EMPTY_LEDGER, compare=False, repr=False)
    """The memory of the outage recorder. No decision reads it, and only snapshots from level 5 on contain it."""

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
