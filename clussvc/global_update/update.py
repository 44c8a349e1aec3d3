"""Every change of the replicated configuration, as a typed value.

An update names what it wants and the *preconditions* under which it was decided (an epoch, an incarnation, the version
of the set of voters). :func:`~clussvc.global_update.apply.apply` refuses it when they no longer hold, so of two
coordinators that race only one wins (rule R1). Updates carry identifiers, never names, and every time in them was read
by the proposer, so that applying is the same on all nodes.

A :class:`Proposal` wraps an update with its request id, so that a proposal sent twice takes effect once.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Literal

from clussvc.model.config import Interface
from clussvc.model.copies import Position, Standing
from clussvc.model.ids import FenceDeviceId, GroupId, NetworkId, NodeId, RequestId, ResourceId
from clussvc.model.monitoring import PropertyValue
from clussvc.model.quorum import Quorum, QuorumKind
from clussvc.model.records import NOBODY, Author
from clussvc.model.resource_type import TypeDeclaration
from clussvc.model.states import MoveCause, ResourceState
from clussvc.model.tags import tagged

# --- what administrators ask for -------------------------------------------------------------------------------------


@tagged("CreateGroup")
@dataclass(frozen=True, slots=True, kw_only=True)
class CreateGroup:
    """A new empty group. The coordinator gives it an owner; ``on`` is preferred if it may own groups now."""

    group: GroupId
    name: str
    on: NodeId | None = None


@tagged("DeleteGroup")
@dataclass(frozen=True, slots=True, kw_only=True)
class DeleteGroup:
    """Refused while the group holds resources."""

    group: GroupId


@tagged("SetGroupProperties")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetGroupProperties:
    """Change common properties (by the names of ``model.properties``) and private ones; None removes or resets.

    With ``expected_common`` or ``expected_private`` it is a compare-and-set: refused as a whole unless each property
    named there has that value when its turn comes in the log. None expects the default, or that there is none.
    """

    group: GroupId
    common: Mapping[str, PropertyValue | None] = field(default_factory=dict)
    private: Mapping[str, PropertyValue | None] = field(default_factory=dict)
    expected_common: Mapping[str, PropertyValue | None] = field(default_factory=dict)
    expected_private: Mapping[str, PropertyValue | None] = field(default_factory=dict)
    instances: bool = False
    """GroupType and MaxInstances may be set. Entries of earlier releases lack this, and those releases refused them."""


@tagged("SetPreferredOwners")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetPreferredOwners:
    """The ordered list; empty clears it."""

    group: GroupId
    nodes: tuple[NodeId, ...]


@tagged("OnlineGroup")
@dataclass(frozen=True, slots=True, kw_only=True)
class OnlineGroup:
    """Want all resources of the group online, on ``to`` if given."""

    group: GroupId
    to: NodeId | None = None


@tagged("OfflineGroup")
@dataclass(frozen=True, slots=True, kw_only=True)
class OfflineGroup:
    """Want all resources of the group offline."""

    group: GroupId


@tagged("ClearFailures")
@dataclass(frozen=True, slots=True, kw_only=True)
class ClearFailures:
    """Forget how often the group and its resources have failed, and try again what has given up."""

    group: GroupId


@tagged("MoveGroup")
@dataclass(frozen=True, slots=True, kw_only=True)
class MoveGroup:
    """Change the owner. ``epoch`` None: whatever it is (an administrator); otherwise a precondition (the coordinator).

    ``to`` None asks the coordinator for the best possible node at the moment of release.
    """

    group: GroupId
    to: NodeId | None
    cause: MoveCause
    because: str
    epoch: int | None = None
    at_ms: int = 0
    """Wall clock; counted as a failover when the cause is RESOURCE_FAILURE or NETWORK_FAILURE."""


@tagged("CreateResource")
@dataclass(frozen=True, slots=True, kw_only=True)
class CreateResource:
    """A new resource, offline."""

    resource: ResourceId
    name: str
    type: str
    group: GroupId
    separate_monitor: bool = False
    common: Mapping[str, PropertyValue | None] = field(default_factory=dict)
    private: Mapping[str, PropertyValue | None] = field(default_factory=dict)


@tagged("DeleteResource")
@dataclass(frozen=True, slots=True, kw_only=True)
class DeleteResource:
    """Refused while others depend on it; the owner terminates it if it runs."""

    resource: ResourceId


@tagged("SetResourceProperties")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetResourceProperties:
    """Change common and private properties; None removes or resets. Private ones take effect at the next online."""

    resource: ResourceId
    common: Mapping[str, PropertyValue | None] = field(default_factory=dict)
    private: Mapping[str, PropertyValue | None] = field(default_factory=dict)
    because: str = ""
    """Who set them and why; empty: an administrator asked for it."""
    expected_private: Mapping[str, PropertyValue | None] = field(default_factory=dict)
    """Refused as a whole unless each property named here has that value, or with None is not set, when the turn of
    the update comes in the log."""


@tagged("AddDependency")
@dataclass(frozen=True, slots=True, kw_only=True)
class AddDependency:
    """``resource`` needs ``provider`` online first. Same group, no circles."""

    resource: ResourceId
    provider: ResourceId


@tagged("SetAlternatives")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetAlternatives:
    """One of these sets of its providers is enough; with none it needs all."""

    resource: ResourceId
    sets: tuple[tuple[ResourceId, ...], ...]


@tagged("RemoveDependency")
@dataclass(frozen=True, slots=True, kw_only=True)
class RemoveDependency:
    """The inverse of AddDependency."""

    resource: ResourceId
    provider: ResourceId


@tagged("AddPossibleOwner")
@dataclass(frozen=True, slots=True, kw_only=True)
class AddPossibleOwner:
    """Allow the resource on one more node."""

    resource: ResourceId
    node: NodeId


@tagged("RemovePossibleOwner")
@dataclass(frozen=True, slots=True, kw_only=True)
class RemovePossibleOwner:
    """Forbid the resource on a node."""

    resource: ResourceId
    node: NodeId


@tagged("MoveResource")
@dataclass(frozen=True, slots=True, kw_only=True)
class MoveResource:
    """Put a resource, with everything that is tied to it by dependencies, into another group of the same owner."""

    resource: ResourceId
    group: GroupId


@tagged("OnlineResource")
@dataclass(frozen=True, slots=True, kw_only=True)
class OnlineResource:
    """Want the resource and its providers online."""

    resource: ResourceId


@tagged("OfflineResource")
@dataclass(frozen=True, slots=True, kw_only=True)
class OfflineResource:
    """Want the resource and its dependents offline."""

    resource: ResourceId


@tagged("FailResource")
@dataclass(frozen=True, slots=True, kw_only=True)
class FailResource:
    """Treat the online resource as failed, to try its restart policy."""

    resource: ResourceId


@tagged("SetNetworkProperties")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetNetworkProperties:
    """Change common and private properties; None removes or resets. Refused if nodes could not hear each other then."""

    network: NetworkId
    common: Mapping[str, PropertyValue | None] = field(default_factory=dict)
    private: Mapping[str, PropertyValue | None] = field(default_factory=dict)


@tagged("SetNetworkPriorities")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetNetworkPriorities:
    """The order of the internal networks, all of which must be named."""

    networks: tuple[NetworkId, ...]


@tagged("Rename")
@dataclass(frozen=True, slots=True, kw_only=True)
class Rename:
    """Give an object another name. ``kind`` is cluster, node, group, resource or network; ``id`` empty for the
    cluster."""

    kind: str
    id: str
    name: str


@tagged("PauseNode")
@dataclass(frozen=True, slots=True, kw_only=True)
class PauseNode:
    """The node keeps its groups and receives none."""

    node: NodeId
    drained: tuple[GroupId, ...] = ()
    """What is moved away from it, to be brought back when the pause ends."""


@tagged("ResumeNode")
@dataclass(frozen=True, slots=True, kw_only=True)
class ResumeNode:
    """End of a pause."""

    node: NodeId


@tagged("StopNode")
@dataclass(frozen=True, slots=True, kw_only=True)
class StopNode:
    """Hand the node's groups over, then stop its service."""

    node: NodeId


@tagged("ConfirmNodeDown")
@dataclass(frozen=True, slots=True, kw_only=True)
class ConfirmNodeDown:
    """An administrator has made sure that the node does not run (power off); nobody waits any longer."""

    node: NodeId


@tagged("ClearQuarantine")
@dataclass(frozen=True, slots=True, kw_only=True)
class ClearQuarantine:
    """The node may be admitted again, and its earlier losses are forgotten."""

    node: NodeId


@tagged("CreateFenceDevice")
@dataclass(frozen=True, slots=True, kw_only=True)
class CreateFenceDevice:
    """A new way to switch a node off."""

    device: FenceDeviceId
    name: str
    node: NodeId
    agent: str
    common: Mapping[str, PropertyValue | None] = field(default_factory=dict)
    private: Mapping[str, PropertyValue | None] = field(default_factory=dict)


@tagged("DeleteFenceDevice")
@dataclass(frozen=True, slots=True, kw_only=True)
class DeleteFenceDevice:
    """The node can no longer be switched off by it."""

    device: FenceDeviceId


@tagged("SetFenceDeviceProperties")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetFenceDeviceProperties:
    """Change common properties and the agent's parameters; None removes or resets."""

    device: FenceDeviceId
    common: Mapping[str, PropertyValue | None] = field(default_factory=dict)
    private: Mapping[str, PropertyValue | None] = field(default_factory=dict)


@tagged("SetNodeProperties")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetNodeProperties:
    """Change common and private properties of a node."""

    node: NodeId
    common: Mapping[str, PropertyValue | None] = field(default_factory=dict)
    private: Mapping[str, PropertyValue | None] = field(default_factory=dict)


@tagged("SetClusterProperties")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetClusterProperties:
    """Change common and private properties of the cluster."""

    common: Mapping[str, PropertyValue | None] = field(default_factory=dict)
    private: Mapping[str, PropertyValue | None] = field(default_factory=dict)
    quicker: bool = False
    """A faster timing profile may be set. Entries of earlier releases lack this, and those releases refused it."""


@tagged("SetHold")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetHold:
    """Begin or prolong a hold, or with 0 end it; with ``expired_ms`` only if that still is its time."""

    key: str
    until_ms: int = 0
    expired_ms: int = 0
    left_ms: int = 0
    """The duration, which then decides; ``until_ms`` is only shown."""


@tagged("NoteCertificate")
@dataclass(frozen=True, slots=True, kw_only=True)
class NoteCertificate:
    """An administrator was given one."""

    name: str
    key: str
    role: str


@tagged("ExchangeKeys")
@dataclass(frozen=True, slots=True, kw_only=True)
class ExchangeKeys:
    """The exchange of that number begins; the keys themselves are never in the log."""

    number: int


@tagged("RecordAudit")
@dataclass(frozen=True, slots=True, kw_only=True)
class RecordAudit:
    """Add an event ``audit.ACTION`` about access to the cluster to the history. The configuration stays as it is."""

    action: str
    message: str
    node: NodeId
    warning: bool = False


@tagged("RevokeCertificate")
@dataclass(frozen=True, slots=True, kw_only=True)
class RevokeCertificate:
    """One of that name, or without a key all."""

    name: str
    key: str = ""


@tagged("SetLevel")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetLevel:
    """Raise the functional level. The proposer has heard from every node that its release knows that level."""

    level: int
    types: tuple[TypeDeclaration, ...] = ()
    """The resource types that come with the proposer's release, for a cluster that has none in its configuration."""


@tagged("RegisterType")
@dataclass(frozen=True, slots=True, kw_only=True)
class RegisterType:
    """Let the cluster know a resource type, or a newer declaration of one that it knows."""

    declaration: TypeDeclaration


@tagged("DeleteType")
@dataclass(frozen=True, slots=True, kw_only=True)
class DeleteType:
    """Forget a resource type that no resource uses. What is installed on the nodes stays."""

    type: str


@tagged("SetTypeProperties")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetTypeProperties:
    """Change properties of a resource type; None resets a common one to what is declared, and removes a private one."""

    type: str
    common: Mapping[str, PropertyValue | None] = field(default_factory=dict)
    private: Mapping[str, PropertyValue | None] = field(default_factory=dict)


@tagged("ReportLacking")
@dataclass(frozen=True, slots=True, kw_only=True)
class ReportLacking:
    """A node tells which resource types of the cluster are not installed there; it replaces what it told before."""

    node: NodeId
    types: tuple[str, ...]


@tagged("SetCopies")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetCopies:
    """The owner of what leads copies says which nodes are in step with it; see ``apply_copies``."""

    resource: ResourceId
    node: NodeId
    epoch: int
    term: int = 0
    nodes: tuple[NodeId, ...] | None = None
    """None: it begins a new term, and the nodes stay as they are."""
    timeline: int = 0
    """With ``nodes``: the timeline that it reserves for its promotion."""


@tagged("ReportStandings")
@dataclass(frozen=True, slots=True, kw_only=True)
class ReportStandings:
    """The owner of a copy, or of what leads copies, says how they stand; those that it does not name stay."""

    resource: ResourceId
    node: NodeId
    standings: tuple[Standing, ...]
    position: Position | None = None
    """The position that all in-sync nodes have reached."""
    term: int = 0
    """The term in which ``position`` was observed."""


@tagged("ForceLeader")
@dataclass(frozen=True, slots=True, kw_only=True)
class ForceLeader:
    """Let a node lead although it may lack commits, which are lost then."""

    resource: ResourceId
    node: NodeId


@tagged("ReportUnready")
@dataclass(frozen=True, slots=True, kw_only=True)
class ReportUnready:
    """A node tells which resources of others it could not run now, and why; it replaces what it told before."""

    node: NodeId
    resources: Mapping[ResourceId, str]


@tagged("SetResourceWarning")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetResourceWarning:
    """The owner raises a warning of a resource. An empty text clears it, and an empty key as well clears all."""

    resource: ResourceId
    node: NodeId
    key: str
    text: str


@tagged("ResourcesProven")
@dataclass(frozen=True, slots=True, kw_only=True)
class ResourcesProven:
    """These resources have run with the values of these changes; see ``Resource.unproven``."""

    changes: Mapping[ResourceId, int]


@tagged("ReportResourceEvent")
@dataclass(frozen=True, slots=True, kw_only=True)
class ReportResourceEvent:
    """Text from a running resource, for the event history only."""

    resource: ResourceId
    node: NodeId
    text: str
    error: bool = False


@tagged("ReportReloadFailure")
@dataclass(frozen=True, slots=True, kw_only=True)
class ReportReloadFailure:
    """A running resource has rejected these values and keeps the last good ones. None: not set."""

    resource: ResourceId
    node: NodeId
    reason: str
    rejected: Mapping[str, PropertyValue | None]
    last_good: Mapping[str, PropertyValue | None]


@tagged("SetCheckpoints")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetCheckpoints:
    """Have files or folders follow a resource, or no more; ``secret``: those that are added are stored encrypted."""

    resource: ResourceId
    add: tuple[str, ...] = ()
    remove: tuple[str, ...] = ()
    secret: bool = False


@tagged("SaveCheckpoint")
@dataclass(frozen=True, slots=True, kw_only=True)
class SaveCheckpoint:
    """The owner of the resource tells what a file or folder that follows it has become."""

    checkpoint: str
    node: NodeId
    content: str


@tagged("SetQuorum")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetQuorum:
    """Choose another quorum, or change the settings of this one. What is not given stays as it is."""

    kind: QuorumKind | None = None
    max_log_kb: int = 0
    hold_ms: int = 0
    """How long writing its slot keeps the owner of a quorum disk in office; -1: as the timing profile says."""
    quorum: Quorum | None = None
    """A quorum with another log, whole and of the next generation; this update is then the last one of the present log
    (docs/decisions/change-of-quorum.md). It must not be part of a batch."""
    voters_version: int = 0
    """With ``quorum``: every node that is up has said that it acts by this version of the voters."""
    anew: bool = False
    """With ``quorum``: it may be the present one, whose log begins anew, as a node has lost its part of it."""


@tagged("SetWitness")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetWitness:
    """Choose a file share witness, whose folder was prepared; an empty path: none."""

    path: str
    token: str


@tagged("AddJoinToken")
@dataclass(frozen=True, slots=True, kw_only=True)
class AddJoinToken:
    """Permit one node to join until ``expires_ms`` (wall clock)."""

    token: str
    secret_sha256: str
    expires_ms: int
    node_name: str = ""
    at_ms: int = 0


# --- what the service itself proposes --------------------------------------------------------------------------------


@tagged("FoundCluster")
@dataclass(frozen=True, slots=True, kw_only=True)
class FoundCluster:
    """The first update of every log: the cluster and its first node, which is a voter."""

    name: str
    timing_profile: str
    node_name: str
    addresses: tuple[str, ...]
    port: int
    admin_port: int
    utc_offset_min: int
    group: GroupId
    """Identifier of the built-in 'Cluster Group'."""
    quorum: Quorum | None = None
    """None: a majority node set."""
    level: int = 0
    """The functional level that the cluster begins with; see :mod:`clussvc.model.levels`."""
    types: tuple[TypeDeclaration, ...] = ()
    """The resource types that come with the founder's release."""


@tagged("AdmitNode")
@dataclass(frozen=True, slots=True, kw_only=True)
class AdmitNode:
    """Use a join token: the node becomes a member, not yet up and not yet a voter. Its number is next_node_id."""

    token: str
    secret_sha256: str
    node_name: str
    addresses: tuple[str, ...]
    port: int
    admin_port: int
    at_ms: int


@tagged("SetNodeAddresses")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetNodeAddresses:
    """A member says where it listens now, as its node file has been changed."""

    node: NodeId
    addresses: tuple[str, ...]
    port: int
    admin_port: int


@tagged("SetVoter")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetVoter:
    """Count, or no longer count, a node among the voters. One at a time (``voters_version`` is the precondition).

    The proposer has seen every node that is up report this version of the voters, so any majority of the old set
    meets any majority of the new one, on every node that may act.
    """

    node: NodeId
    voter: bool
    voters_version: int


@tagged("OpenWitness")
@dataclass(frozen=True, slots=True, kw_only=True)
class OpenWitness:
    """From now on the witness may drop the vote of one of these voters, once."""

    voters_version: int


@tagged("CloseWitness")
@dataclass(frozen=True, slots=True, kw_only=True)
class CloseWitness:
    """It may no more, and what it has decided counts no more; the voters stay as they are."""

    voters_version: int


@tagged("DropVote")
@dataclass(frozen=True, slots=True, kw_only=True)
class DropVote:
    """The witness has dropped the vote of this node for this version of the voters; make it so in the log."""

    node: NodeId
    voters_version: int


@tagged("EvictNode")
@dataclass(frozen=True, slots=True, kw_only=True)
class EvictNode:
    """Have a node that is down evicted: the coordinator takes its vote, then removes it."""

    node: NodeId


@tagged("RemoveNode")
@dataclass(frozen=True, slots=True, kw_only=True)
class RemoveNode:
    """Remove a node that is to be evicted, is down, and has no vote any more."""

    node: NodeId


@tagged("NodeUp")
@dataclass(frozen=True, slots=True, kw_only=True)
class NodeUp:
    """Admit a node's new incarnation. Everything that the old one held is released by this (rule R2)."""

    node: NodeId
    incarnation: int
    """The one before this admission: a precondition."""
    boot: int
    attempt: int
    because: str = ""


@tagged("NodeDown")
@dataclass(frozen=True, slots=True, kw_only=True)
class NodeDown:
    """Declare a node down: a majority of the voters has heard nothing from it for long enough (rule R3).

    ``stopped`` says instead that the node itself reported that it has released everything and ends.
    """

    node: NodeId
    incarnation: int
    voters_version: int
    because: str
    stopped: bool = False


@tagged("NodeSettled")
@dataclass(frozen=True, slots=True, kw_only=True)
class NodeSettled:
    """The node has said that it acts by the quorum disk alone, and that no lease of a majority runs any more."""

    node: NodeId
    incarnation: int
    settling_version: int
    """Of which change this is about."""


@tagged("NodeFenced")
@dataclass(frozen=True, slots=True, kw_only=True)
class NodeFenced:
    """A fence device has switched the node off since this incarnation was seen up; nobody waits for its silence."""

    node: NodeId
    incarnation: int
    because: str


FenceStep = Literal["requested", "off", "off-failed", "on", "on-failed"]


@tagged("NoteFencing")
@dataclass(frozen=True, slots=True, kw_only=True)
class NoteFencing:
    """A fence device is about to switch a node, or has tried to. Changes nothing but the event history."""

    node: NodeId
    device: str
    step: FenceStep
    because: str


@tagged("FencingFailed")
@dataclass(frozen=True, slots=True, kw_only=True)
class FencingFailed:
    """No fence device of the node could switch it off; for the history and for those who ask."""

    node: NodeId
    incarnation: int
    because: str


@tagged("ReportQuorumAccess")
@dataclass(frozen=True, slots=True, kw_only=True)
class ReportQuorumAccess:
    """A node reports why it cannot use the quorum disk or the witness; empty if it can."""

    node: NodeId
    trouble: str


@tagged("TellTrouble")
@dataclass(frozen=True, slots=True, kw_only=True)
class TellTrouble:
    """What keeps a node from acting, or from being heard, as the coordinator sees it; for the history alone."""

    node: NodeId
    because: str


@tagged("AssignGroup")
@dataclass(frozen=True, slots=True, kw_only=True)
class AssignGroup:
    """Make ``to`` the owner under ``epoch`` + 1; accepted only when the group is released (rule R1)."""

    group: GroupId
    epoch: int
    to: NodeId
    because: str
    at_ms: int = 0
    counts_as_failover: bool = False


@tagged("GroupReleased")
@dataclass(frozen=True, slots=True, kw_only=True)
class GroupReleased:
    """The owner's word that nothing of the group runs under ``epoch`` any more and nothing will be started."""

    group: GroupId
    epoch: int
    node: NodeId
    because: str


@tagged("RequestFailover")
@dataclass(frozen=True, slots=True, kw_only=True)
class RequestFailover:
    """The owner's restart policy for a resource is exhausted; the coordinator decides what follows."""

    group: GroupId
    epoch: int
    resource: ResourceId
    because: str
    at_ms: int


@tagged("DenyFailover")
@dataclass(frozen=True, slots=True, kw_only=True)
class DenyFailover:
    """The group stays where it is, for the time being. ``halt``: it is kept offline altogether, as coordinators of
    earlier releases want it for one that failed over too often."""

    group: GroupId
    epoch: int
    because: str
    halt: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class ResourceStatus:
    """One line of a ReportStates."""

    resource: ResourceId
    state: ResourceState
    detail: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class ResourceFailure:
    """Failures of one resource that have not been told yet; a restart may have mended them meanwhile."""

    resource: ResourceId
    detail: str
    """What failed, in the newest of them."""
    because: str = ""
    """What the restart policy made of it."""
    count: int = 1
    ago_ms: int = 0
    """How long before the proposal the newest of them happened."""


@tagged("ReportStates")
@dataclass(frozen=True, slots=True, kw_only=True)
class ReportStates:
    """The owner's observations, in batches. Lines about groups that the node no longer owns are ignored.

    ``failures`` are for the history alone, and are told even if the group has left the node since.
    """

    node: NodeId
    incarnation: int
    lines: tuple[ResourceStatus, ...]
    failures: tuple[ResourceFailure, ...] = ()


@tagged("ReportInterfaces")
@dataclass(frozen=True, slots=True, kw_only=True)
class ReportInterfaces:
    """A node's own view of all its addresses, told when it has changed."""

    node: NodeId
    incarnation: int
    interfaces: tuple[Interface, ...]


@tagged("Batch")
@dataclass(frozen=True, slots=True, kw_only=True)
class Batch:
    """Several updates in one entry, applied in order; each is accepted or refused by itself."""

    updates: tuple[Update, ...]
    whole: bool = False
    """None of them is made if one is refused. Not within another batch."""


Update = (
    CreateGroup
    | DeleteGroup
    | SetGroupProperties
    | SetPreferredOwners
    | OnlineGroup
    | OfflineGroup
    | ClearFailures
    | SetHold
    | NoteCertificate
    | ExchangeKeys
    | RevokeCertificate
    | RecordAudit
    | MoveGroup
    | CreateResource
    | DeleteResource
    | SetResourceProperties
    | AddDependency
    | RemoveDependency
    | SetAlternatives
    | AddPossibleOwner
    | RemovePossibleOwner
    | MoveResource
    | OnlineResource
    | OfflineResource
    | FailResource
    | Rename
    | PauseNode
    | ResumeNode
    | StopNode
    | ConfirmNodeDown
    | ClearQuarantine
    | SetQuorum
    | SetWitness
    | OpenWitness
    | CloseWitness
    | DropVote
    | CreateFenceDevice
    | DeleteFenceDevice
    | SetFenceDeviceProperties
    | SetNetworkProperties
    | SetNetworkPriorities
    | SetNodeProperties
    | SetClusterProperties
    | SetLevel
    | RegisterType
    | DeleteType
    | SetTypeProperties
    | ReportLacking
    | ReportUnready
    | SetResourceWarning
    | ReportResourceEvent
    | ReportReloadFailure
    | ResourcesProven
    | SetCopies
    | ReportStandings
    | ForceLeader
    | SetCheckpoints
    | SaveCheckpoint
    | AddJoinToken
    | FoundCluster
    | AdmitNode
    | SetNodeAddresses
    | SetVoter
    | EvictNode
    | RemoveNode
    | NodeUp
    | NodeDown
    | NodeFenced
    | NodeSettled
    | FencingFailed
    | NoteFencing
    | TellTrouble
    | ReportQuorumAccess
    | AssignGroup
    | GroupReleased
    | RequestFailover
    | DenyFailover
    | ReportStates
    | ReportInterfaces
    | Batch
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Proposal:
    """An update on its way through the log."""

    request: RequestId
    proposer: NodeId
    at_ms: int
    """Wall clock of the proposer when it proposed, milliseconds since 1970; for the event history."""
    update: Update
    author: Author = NOBODY
    """The administrator who wants it, from functional level 1 on."""
