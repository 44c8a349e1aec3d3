"""Updates: every change of the replicated configuration as a typed value.

An update states the change and the *preconditions* it was based on (an epoch, an incarnation, the ``voters_version``).
:func:`~clussvc.global_update.apply.entry.apply` refuses it if they no longer hold, so only one of two racing
coordinators wins (rule R1). Updates carry ids rather than names, and all times in them come from the proposer, so every
node applies them identically.

A :class:`Proposal` adds a request id, so that an update sent twice takes effect once.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Literal

from clussvc.model.config import Interface
from clussvc.model.ids import FenceDeviceId, GroupId, NetworkId, NodeId, RequestId, ResourceId
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.quorum import Quorum, QuorumKind
from clussvc.model.records import NOBODY, Author
from clussvc.model.resources.replicas import ReplicaStatus, WalPosition
from clussvc.model.resources.resource_type import TypeDeclaration
from clussvc.model.states import MoveCause, ResourceState
from clussvc.model.tags import tagged


@tagged("CreateGroup")
@dataclass(frozen=True, slots=True, kw_only=True)
class CreateGroup:
    """Create an empty group. The coordinator assigns an owner, preferring ``on`` if that node is eligible."""

    group: GroupId
    name: str
    on: NodeId | None = None


@tagged("DeleteGroup")
@dataclass(frozen=True, slots=True, kw_only=True)
class DeleteGroup:
    """Delete a group. Refused while it has resources."""

    group: GroupId


@tagged("SetGroupProperties")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetGroupProperties:
    """Set common properties (named as in :mod:`clussvc.model.properties`) and private ones. None removes or resets.

    ``expected_common`` and ``expected_private`` make it a compare-and-set: the update is refused unless each listed
    property has that value when the update is applied. None expects the default, or that the property is not set.
    """

    group: GroupId
    common: Mapping[str, PropertyValue | None] = field(default_factory=dict)
    private: Mapping[str, PropertyValue | None] = field(default_factory=dict)
    expected_common: Mapping[str, PropertyValue | None] = field(default_factory=dict)
    expected_private: Mapping[str, PropertyValue | None] = field(default_factory=dict)
    instances: bool = False
    """Allows setting GroupType and MaxInstances. Entries from earlier releases lack this flag, and those releases
    refused both.
    """


@tagged("SetPreferredOwners")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetPreferredOwners:
    """Replace the ordered list of preferred owners. An empty list clears it."""

    group: GroupId
    nodes: tuple[NodeId, ...]


@tagged("OnlineGroup")
@dataclass(frozen=True, slots=True, kw_only=True)
class OnlineGroup:
    """Bring all resources of the group online, on ``to`` if given."""

    group: GroupId
    to: NodeId | None = None


@tagged("OfflineGroup")
@dataclass(frozen=True, slots=True, kw_only=True)
class OfflineGroup:
    """Take all resources of the group offline."""

    group: GroupId


@tagged("ClearFailures")
@dataclass(frozen=True, slots=True, kw_only=True)
class ClearFailures:
    """Reset the fail counts of the group and its resources, and retry resources that have given up."""

    group: GroupId


@tagged("MoveGroup")
@dataclass(frozen=True, slots=True, kw_only=True)
class MoveGroup:
    """Move a group to another owner. If ``to`` is None, the coordinator picks the best node when the group is released.

    The coordinator sets ``epoch`` as a precondition. Administrators pass None, which matches any epoch.
    """

    group: GroupId
    to: NodeId | None
    cause: MoveCause
    because: str
    epoch: int | None = None
    at_ms: int = 0
    """The wall-clock time at which a failover is counted if the cause is RESOURCE_FAILURE or NETWORK_FAILURE."""


@tagged("CreateResource")
@dataclass(frozen=True, slots=True, kw_only=True)
class CreateResource:
    """Create an offline resource."""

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
    """Delete a resource. Refused while others depend on it. The owner terminates it if it is running."""

    resource: ResourceId


@tagged("SetResourceProperties")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetResourceProperties:
    """Set common and private properties; None removes or resets. Private ones take effect at the next online."""

    resource: ResourceId
    common: Mapping[str, PropertyValue | None] = field(default_factory=dict)
    private: Mapping[str, PropertyValue | None] = field(default_factory=dict)
    because: str = ""
    """Who set the properties and why; empty if an administrator did."""
    expected_private: Mapping[str, PropertyValue | None] = field(default_factory=dict)
    """Compare-and-set: the update is refused unless each listed property has that value when it is applied. None means
    not set.
    """


@tagged("AddDependency")
@dataclass(frozen=True, slots=True, kw_only=True)
class AddDependency:
    """Make ``resource`` depend on ``provider``. Both must be in the same group, and cycles are refused."""

    resource: ResourceId
    provider: ResourceId


@tagged("SetAlternatives")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetAlternatives:
    """Set the provider sets of which one must be online. Without any, all providers are required."""

    resource: ResourceId
    sets: tuple[tuple[ResourceId, ...], ...]


@tagged("RemoveDependency")
@dataclass(frozen=True, slots=True, kw_only=True)
class RemoveDependency:
    """Remove the dependency of ``resource`` on ``provider``."""

    resource: ResourceId
    provider: ResourceId


@tagged("AddPossibleOwner")
@dataclass(frozen=True, slots=True, kw_only=True)
class AddPossibleOwner:
    """Allow the resource to run on one more node."""

    resource: ResourceId
    node: NodeId


@tagged("RemovePossibleOwner")
@dataclass(frozen=True, slots=True, kw_only=True)
class RemovePossibleOwner:
    """Forbid the resource to run on a node."""

    resource: ResourceId
    node: NodeId


@tagged("MoveResource")
@dataclass(frozen=True, slots=True, kw_only=True)
class MoveResource:
    """Move a resource, and everything connected to it by dependencies, into another group with the same owner."""

    resource: ResourceId
    group: GroupId


@tagged("OnlineResource")
@dataclass(frozen=True, slots=True, kw_only=True)
class OnlineResource:
    """Bring the resource and its dependencies online."""

    resource: ResourceId


@tagged("OfflineResource")
@dataclass(frozen=True, slots=True, kw_only=True)
class OfflineResource:
    """Take the resource and its dependents offline."""

    resource: ResourceId


@tagged("FailResource")
@dataclass(frozen=True, slots=True, kw_only=True)
class FailResource:
    """Treat an online resource as failed, to test its restart policy."""

    resource: ResourceId


@tagged("SetNetworkProperties")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetNetworkProperties:
    """Set common and private properties; None removes or resets. Refused if nodes could no longer reach each other."""

    network: NetworkId
    common: Mapping[str, PropertyValue | None] = field(default_factory=dict)
    private: Mapping[str, PropertyValue | None] = field(default_factory=dict)


@tagged("SetNetworkPriorities")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetNetworkPriorities:
    """Set the order of the internal networks, all of which must be listed."""

    networks: tuple[NetworkId, ...]


@tagged("Rename")
@dataclass(frozen=True, slots=True, kw_only=True)
class Rename:
    """Rename an object. ``kind`` is cluster, node, group, resource or network. ``id`` is empty for the cluster."""

    kind: str
    id: str
    name: str


@tagged("PauseNode")
@dataclass(frozen=True, slots=True, kw_only=True)
class PauseNode:
    """Pause a node. It keeps its groups and accepts no new ones."""

    node: NodeId
    drained: tuple[GroupId, ...] = ()
    """The groups that are being drained from the node. They move back when it is resumed."""


@tagged("ResumeNode")
@dataclass(frozen=True, slots=True, kw_only=True)
class ResumeNode:
    """Resume a paused node."""

    node: NodeId


@tagged("StopNode")
@dataclass(frozen=True, slots=True, kw_only=True)
class StopNode:
    """Hand over the node's groups, then stop its service."""

    node: NodeId


@tagged("ConfirmNodeDown")
@dataclass(frozen=True, slots=True, kw_only=True)
class ConfirmNodeDown:
    """Declare a node down immediately, because an administrator has verified that it is powered off."""

    node: NodeId


@tagged("ClearQuarantine")
@dataclass(frozen=True, slots=True, kw_only=True)
class ClearQuarantine:
    """End a node's quarantine and reset its failure count."""

    node: NodeId


@tagged("CreateFenceDevice")
@dataclass(frozen=True, slots=True, kw_only=True)
class CreateFenceDevice:
    """Create a fence device for a node."""

    device: FenceDeviceId
    name: str
    node: NodeId
    agent: str
    common: Mapping[str, PropertyValue | None] = field(default_factory=dict)
    private: Mapping[str, PropertyValue | None] = field(default_factory=dict)


@tagged("DeleteFenceDevice")
@dataclass(frozen=True, slots=True, kw_only=True)
class DeleteFenceDevice:
    """Delete a fence device."""

    device: FenceDeviceId


@tagged("SetFenceDeviceProperties")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetFenceDeviceProperties:
    """Set common properties and agent parameters; None removes or resets."""

    device: FenceDeviceId
    common: Mapping[str, PropertyValue | None] = field(default_factory=dict)
    private: Mapping[str, PropertyValue | None] = field(default_factory=dict)


@tagged("SetNodeProperties")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetNodeProperties:
    """Set common and private properties of a node."""

    node: NodeId
    common: Mapping[str, PropertyValue | None] = field(default_factory=dict)
    private: Mapping[str, PropertyValue | None] = field(default_factory=dict)


@tagged("SetClusterProperties")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetClusterProperties:
    """Set common and private properties of the cluster."""

    common: Mapping[str, PropertyValue | None] = field(default_factory=dict)
    private: Mapping[str, PropertyValue | None] = field(default_factory=dict)
    quicker: bool = False
    """Allows a faster timing profile. Entries from earlier releases lack this flag, and those releases refused such a
    change.
    """


@tagged("SetHold")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetMaintenanceMode:
    """Start or extend maintenance mode, or end it with ``until_ms`` 0.

    If ``expired_ms`` is set, the update applies only while that is still the end time.
    """

    key: str
    until_ms: int = 0
    expired_ms: int = 0
    left_ms: int = 0
    """The remaining duration. If set, it determines the end, and ``until_ms`` is only displayed."""


@tagged("NoteCertificate")
@dataclass(frozen=True, slots=True, kw_only=True)
class RecordCertificate:
    """Record a certificate that was issued to an administrator."""

    name: str
    key: str
    role: str


@tagged("ExchangeKeys")
@dataclass(frozen=True, slots=True, kw_only=True)
class RotateKeys:
    """Record the start of the key rotation with that number. The keys themselves are never in the log."""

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
    """Revoke one certificate of that name, or all of them if no key is given."""

    name: str
    key: str = ""


@tagged("SetLevel")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetLevel:
    """Raise the functional level. The proposer has verified that every node's release supports it."""

    level: int
    types: tuple[TypeDeclaration, ...] = ()
    """The built-in resource types of the proposer's release, for a cluster that has none registered."""


@tagged("RegisterType")
@dataclass(frozen=True, slots=True, kw_only=True)
class RegisterType:
    """Register a resource type, or a newer declaration of a known one."""

    declaration: TypeDeclaration


@tagged("DeleteType")
@dataclass(frozen=True, slots=True, kw_only=True)
class DeleteType:
    """Unregister an unused resource type. The software on the nodes stays installed."""

    type: str


@tagged("SetTypeProperties")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetTypeProperties:
    """Set properties of a resource type. None resets a common property to its declared value and removes a
    private one.
    """

    type: str
    common: Mapping[str, PropertyValue | None] = field(default_factory=dict)
    private: Mapping[str, PropertyValue | None] = field(default_factory=dict)


@tagged("ReportLacking")
@dataclass(frozen=True, slots=True, kw_only=True)
class ReportMissingTypes:
    """A node reports which of the cluster's resource types it has not installed. Replaces its previous report."""

    node: NodeId
    types: tuple[str, ...]


@tagged("SetCopies")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetSyncSet:
    """The owner of a primary resource sets the synchronous set; see
    :mod:`clussvc.global_update.apply.replicas.sync_set`.
    """

    resource: ResourceId
    node: NodeId
    epoch: int
    term: int = 0
    nodes: tuple[NodeId, ...] | None = None
    """None starts a new term and leaves the set unchanged."""
    timeline: int = 0
    """With ``nodes``, the timeline that the primary reserves for its promotion."""


@tagged("ReportStandings")
@dataclass(frozen=True, slots=True, kw_only=True)
class ReportReplicaStatus:
    """The owner of a replica or primary resource reports replica statuses. Replicas that are not listed keep theirs."""

    resource: ResourceId
    node: NodeId
    standings: tuple[ReplicaStatus, ...]
    position: WalPosition | None = None
    """The position that all in-sync nodes have reached."""
    term: int = 0
    """The term in which ``position`` was observed."""


@tagged("ForceLeader")
@dataclass(frozen=True, slots=True, kw_only=True)
class ForcePrimary:
    """Allow a node to become the primary although it may lack commits, which are then lost."""

    resource: ResourceId
    node: NodeId


@tagged("ReportUnready")
@dataclass(frozen=True, slots=True, kw_only=True)
class ReportUnready:
    """A node reports which resources it could not take over now, and why. Replaces its previous report."""

    node: NodeId
    resources: Mapping[ResourceId, str]


@tagged("SetResourceWarning")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetResourceWarning:
    """The owner raises a warning for a resource. An empty text clears it; if the key is empty too, all are cleared."""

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
    """Add or remove checkpoints of a resource. With ``secret``, the added ones are stored encrypted."""

    resource: ResourceId
    add: tuple[str, ...] = ()
    remove: tuple[str, ...] = ()
    secret: bool = False


@tagged("SaveCheckpoint")
@dataclass(frozen=True, slots=True, kw_only=True)
class SaveCheckpoint:
    """The owner of the resource saves the new content of a checkpoint."""

    checkpoint: str
    node: NodeId
    content: str


@tagged("SetQuorum")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetQuorum:
    """Change the quorum model or its settings. Fields that are not given keep their value."""

    kind: QuorumKind | None = None
    max_log_kb: int = 0
    hold_ms: int = 0
    """The disk lease: how long the owner keeps the quorum disk after writing its slot. -1 uses the timing profile."""
    quorum: Quorum | None = None
    """A complete quorum of the next generation, with a new log. The update is then the final entry of the current log
    (docs/decisions/change-of-quorum.md) and must not be part of a batch.
    """
    voters_version: int = 0
    """With ``quorum``, the version of the voters that every up node has confirmed."""
    anew: bool = False
    """With ``quorum``, allows the current quorum model, to start a new log after a node has lost its Raft log."""


@tagged("SetWitness")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetWitness:
    """Set a file share witness whose directory has been prepared. An empty path removes the witness."""

    path: str
    token: str


@tagged("AddJoinToken")
@dataclass(frozen=True, slots=True, kw_only=True)
class AddJoinToken:
    """Allow one node to join until the wall-clock time ``expires_ms``."""

    token: str
    secret_sha256: str
    expires_ms: int
    node_name: str = ""
    at_ms: int = 0


@tagged("FoundCluster")
@dataclass(frozen=True, slots=True, kw_only=True)
class CreateCluster:
    """Create the cluster and its first node, which is a voter. This is the first update of a cluster's log."""

    name: str
    timing_profile: str
    node_name: str
    addresses: tuple[str, ...]
    port: int
    admin_port: int
    utc_offset_min: int
    group: GroupId
    """The id of the built-in 'Cluster Group'."""
    quorum: Quorum | None = None
    """None means a majority node set."""
    level: int = 0
    """The initial functional level; see :mod:`clussvc.model.levels`."""
    types: tuple[TypeDeclaration, ...] = ()
    """The built-in resource types of the creating node's release."""


@tagged("AdmitNode")
@dataclass(frozen=True, slots=True, kw_only=True)
class AdmitNode:
    """Consume a join token and add the node as number ``next_node_id``. It is not up and has no vote yet."""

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
    """A member reports its new addresses and ports after its configuration file was changed."""

    node: NodeId
    addresses: tuple[str, ...]
    port: int
    admin_port: int


@tagged("SetVoter")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetVoter:
    """Add or remove the vote of one node. ``voters_version`` is the precondition.

    The proposer has seen every up node report this version. So on every node that may act, any majority of the old
    voters overlaps any majority of the new ones.
    """

    node: NodeId
    voter: bool
    voters_version: int


@tagged("OpenWitness")
@dataclass(frozen=True, slots=True, kw_only=True)
class OpenWitness:
    """Allow the witness to drop the vote of one of the current voters, once."""

    voters_version: int


@tagged("CloseWitness")
@dataclass(frozen=True, slots=True, kw_only=True)
class CloseWitness:
    """Withdraw the witness's permission and void its decision. The voters are unchanged."""

    voters_version: int


@tagged("DropVote")
@dataclass(frozen=True, slots=True, kw_only=True)
class DropVote:
    """Record that the witness has dropped this node's vote for this ``voters_version``."""

    node: NodeId
    voters_version: int


@tagged("EvictNode")
@dataclass(frozen=True, slots=True, kw_only=True)
class EvictNode:
    """Start evicting a node that is down. The coordinator removes its vote and then the node."""

    node: NodeId


@tagged("RemoveNode")
@dataclass(frozen=True, slots=True, kw_only=True)
class RemoveNode:
    """Remove a node that is being evicted, is down and no longer has a vote."""

    node: NodeId


@tagged("NodeUp")
@dataclass(frozen=True, slots=True, kw_only=True)
class NodeUp:
    """Admit a new incarnation of a node. This releases all groups of the old one (rule R2)."""

    node: NodeId
    incarnation: int
    """The incarnation before this admission, as a precondition."""
    boot: int
    attempt: int
    because: str = ""


@tagged("NodeDown")
@dataclass(frozen=True, slots=True, kw_only=True)
class NodeDown:
    """Declare a node down because a majority of the voters has missed its heartbeats for long enough (rule R3).

    With ``stopped``, the node itself has reported that it released all groups and is exiting.
    """

    node: NodeId
    incarnation: int
    voters_version: int
    because: str
    stopped: bool = False


@tagged("NodeSettled")
@dataclass(frozen=True, slots=True, kw_only=True)
class NodeSettled:
    """The node has confirmed that it relies on the quorum disk alone and has no lease from a majority left."""

    node: NodeId
    incarnation: int
    settling_version: int
    """Identifies the quorum change."""


@tagged("NodeFenced")
@dataclass(frozen=True, slots=True, kw_only=True)
class NodeFenced:
    """A fence device has powered off the node since this incarnation was seen up, so no timeout is needed."""

    node: NodeId
    incarnation: int
    because: str


FenceStep = Literal["requested", "off", "off-failed", "on", "on-failed"]


@tagged("NoteFencing")
@dataclass(frozen=True, slots=True, kw_only=True)
class RecordFencing:
    """A fence device is about to switch a node's power, or has tried to. This only adds an event."""

    node: NodeId
    device: str
    step: FenceStep
    because: str


@tagged("FencingFailed")
@dataclass(frozen=True, slots=True, kw_only=True)
class FencingFailed:
    """No fence device could power off the node. Stored for the event history and for status queries."""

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
class ReportNodeFault:
    """A fault that keeps a node from acting or makes it unreachable, as the coordinator sees it. This only adds an
    event.
    """

    node: NodeId
    because: str


@tagged("AssignGroup")
@dataclass(frozen=True, slots=True, kw_only=True)
class AssignGroup:
    """Make ``to`` the owner under ``epoch`` + 1. Accepted only if the group is released (rule R1)."""

    group: GroupId
    epoch: int
    to: NodeId
    because: str
    at_ms: int = 0
    counts_as_failover: bool = False


@tagged("GroupReleased")
@dataclass(frozen=True, slots=True, kw_only=True)
class GroupReleased:
    """The owner reports that nothing of the group runs or will be started under ``epoch``."""

    group: GroupId
    epoch: int
    node: NodeId
    because: str


@tagged("RequestFailover")
@dataclass(frozen=True, slots=True, kw_only=True)
class RequestFailover:
    """The owner reports that a resource's restart policy is exhausted. The coordinator decides what follows."""

    group: GroupId
    epoch: int
    resource: ResourceId
    because: str
    at_ms: int


@tagged("DenyFailover")
@dataclass(frozen=True, slots=True, kw_only=True)
class DenyFailover:
    """Keep the group on its owner for now.

    ``halt`` also keeps it offline. Coordinators of earlier releases set this for a group that failed over too often.
    """

    group: GroupId
    epoch: int
    because: str
    halt: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class ResourceStatus:
    """The state of one resource in a ReportStates."""

    resource: ResourceId
    state: ResourceState
    detail: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class ResourceFailure:
    """The failures of one resource that have not been reported yet. A restart may have fixed them already."""

    resource: ResourceId
    detail: str
    """The description of the latest failure."""
    because: str = ""
    """The decision of the restart policy."""
    count: int = 1
    ago_ms: int = 0
    """How long before the proposal the latest failure happened."""


@tagged("ReportStates")
@dataclass(frozen=True, slots=True, kw_only=True)
class ReportStates:
    """The owner reports resource states in a batch. States of groups that it no longer owns are ignored.

    ``failures`` only produce events, and do so even if the group has since left the node.
    """

    node: NodeId
    incarnation: int
    lines: tuple[ResourceStatus, ...]
    failures: tuple[ResourceFailure, ...] = ()


@tagged("ReportInterfaces")
@dataclass(frozen=True, slots=True, kw_only=True)
class ReportInterfaces:
    """A node reports the state of all its addresses whenever it changes."""

    node: NodeId
    incarnation: int
    interfaces: tuple[Interface, ...]


@tagged("Batch")
@dataclass(frozen=True, slots=True, kw_only=True)
class Batch:
    """Several updates in one entry. They are applied in order and accepted or refused individually."""

    updates: tuple[Update, ...]
    whole: bool = False
    """Makes the batch atomic: if one update is refused, none takes effect. Not allowed inside another batch."""


Update = (
    CreateGroup
    | DeleteGroup
    | SetGroupProperties
    | SetPreferredOwners
    | OnlineGroup
    | OfflineGroup
    | ClearFailures
    | SetMaintenanceMode
    | RecordCertificate
    | RotateKeys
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
    | ReportMissingTypes
    | ReportUnready
    | SetResourceWarning
    | ReportResourceEvent
    | ReportReloadFailure
    | ResourcesProven
    | SetSyncSet
    | ReportReplicaStatus
    | ForcePrimary
    | SetCheckpoints
    | SaveCheckpoint
    | AddJoinToken
    | CreateCluster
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
    | RecordFencing
    | ReportNodeFault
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
    """An update with its request id, as stored in the replicated log."""

    request: RequestId
    proposer: NodeId
    at_ms: int
    """The proposer's wall-clock time in milliseconds since 1970, for the event history."""
    update: Update
    author: Author = NOBODY
    """The administrator who requested the update, from functional level 1 on."""
