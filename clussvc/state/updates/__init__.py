"""Updates: every change of the replicated configuration as a typed value.

An update states the change and the *preconditions* it was based on (an epoch, an incarnation, the ``voters_version``).
:func:`~clussvc.state.apply.entry.apply` refuses it if they no longer hold, so only one of two racing
coordinators wins (rule R1). Updates carry ids rather than names, and all times in them come from the proposer, so every
node applies them identically.

A :class:`Proposal` adds a request id, so that an update sent twice takes effect once.

The modules of this package match those of :mod:`clussvc.state.apply`. Import updates from the package itself.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

from clussvc.model.ids import NodeId, RequestId
from clussvc.model.records import NOBODY, Author
from clussvc.model.tags import tagged
from clussvc.state.updates.certificates import (
    CreateApiToken,
    RecordAudit,
    RecordCertificate,
    RevokeApiToken,
    RevokeCertificate,
    RotateKeys,
)
from clussvc.state.updates.checkpoints import SaveCheckpoint, SetCheckpoints
from clussvc.state.updates.cluster import (
    AddJoinToken,
    AdoptDefaults,
    CreateCluster,
    ExpectValue,
    RecordUndo,
    Rename,
    SetAlertState,
    SetClusterProperties,
    SetLevel,
)
from clussvc.state.updates.fencing import (
    CancelFencing,
    CreateFenceDevice,
    DeleteFenceDevice,
    FenceStep,
    RecordFencing,
    ReportSelfFencing,
    ReportUnfencing,
    SetFenceDeviceProperties,
    SetSelfFencing,
)
from clussvc.state.updates.groups import (
    ClearFailures,
    CreateGroup,
    DeleteGroup,
    OfflineGroup,
    OnlineGroup,
    SetGroupProperties,
    SetPreferredOwners,
)
from clussvc.state.updates.maintenance_mode import SetMaintenanceMode
from clussvc.state.updates.members import AdmitNode, EvictNode, RemoveNode, SetNodeAddresses, SetVoter
from clussvc.state.updates.networks import ReportInterfaces, SetNetworkPriorities, SetNetworkProperties
from clussvc.state.updates.nodes import (
    ClearInterruptions,
    ClearQuarantine,
    ConfirmNodeDown,
    EndWaits,
    FencingFailed,
    NodeDown,
    NodeFenced,
    NodeSettled,
    NodeUp,
    PauseNode,
    ReportInterruption,
    ReportNodeFault,
    ReportNodeOutage,
    ResumeNode,
    SetNodeAttributes,
    SetNodeProperties,
    StopNode,
    WithholdGroups,
)
from clussvc.state.updates.notices import (
    ReportAutonomousRun,
    ReportReloadFailure,
    ReportResourceEvent,
    ReportStops,
    ResourcesStable,
    SetResourceWarning,
)
from clussvc.state.updates.operations import (
    CancelOperation,
    MarkRollout,
    PinValues,
    RecordRevision,
    SaveOperation,
    StartOperation,
)
from clussvc.state.updates.ownership import (
    AllowStart,
    AssignGroup,
    CancelMove,
    DenyFailover,
    GroupReleased,
    MoveGroup,
    RequestFailover,
)
from clussvc.state.updates.quorum import (
    CloseWitness,
    DropVote,
    OpenWitness,
    ReportQuorumAccess,
    SetQuorum,
    SetWitness,
    SetWitnessCredential,
)
from clussvc.state.updates.relations import (
    AddDependency,
    AddPossibleOwner,
    MoveResource,
    RemoveDependency,
    RemovePossibleOwner,
    SetAllOwners,
    SetAlternatives,
)
from clussvc.state.updates.replicas import ForcePrimary, ReportReplicaStatus, SetSyncSet
from clussvc.state.updates.resource_types import (
    DeleteType,
    RegisterType,
    ReportListenerFaults,
    ReportMissingTypes,
    ReportSecondCopies,
    ReportUnmetDuties,
    ReportUnready,
    SetTypeProperties,
)
from clussvc.state.updates.resources import (
    CreateResource,
    DeleteResource,
    FailResource,
    OfflineResource,
    OnlineResource,
    RestartResources,
    SetResourceProperties,
)
from clussvc.state.updates.serving import ReportServing, ServingGap
from clussvc.state.updates.states import GroupRun, ReportStates, ResourceFailure, ResourceStatus
from clussvc.state.updates.suspension import (
    EndedSuspension,
    Overlap,
    ReportOverlaps,
    ReportStartTime,
    ReportSuspensions,
)
from clussvc.state.updates.timing import ReportLeaseNeed, ReportStall


@tagged("Batch")
@dataclass(frozen=True, slots=True, kw_only=True)
class Batch:
    """Several updates in one entry. They are applied in order and accepted or refused individually."""

    updates: tuple[Update, ...]
    whole: bool = False
    """Makes the batch atomic: if one update is refused, none takes effect. Not allowed inside another batch."""


Update = (
    RecordCertificate
    | RevokeCertificate
    | CreateApiToken
    | RevokeApiToken
    | RotateKeys
    | RecordAudit
    | RecordUndo
    | ExpectValue
    | SetAlertState
    | SetCheckpoints
    | SaveCheckpoint
    | CreateCluster
    | SetLevel
    | SetClusterProperties
    | AddJoinToken
    | Rename
    | CreateFenceDevice
    | DeleteFenceDevice
    | SetFenceDeviceProperties
    | RecordFencing
    | CreateGroup
    | DeleteGroup
    | SetGroupProperties
    | SetPreferredOwners
    | OnlineGroup
    | OfflineGroup
    | ClearFailures
    | SetMaintenanceMode
    | AdmitNode
    | SetNodeAddresses
    | SetVoter
    | EvictNode
    | RemoveNode
    | SetNetworkProperties
    | SetNetworkPriorities
    | ReportInterfaces
    | NodeUp
    | NodeDown
    | NodeFenced
    | EndWaits
    | AdoptDefaults
    | FencingFailed
    | CancelFencing
    | ReportUnfencing
    | SetSelfFencing
    | ReportSelfFencing
    | ConfirmNodeDown
    | NodeSettled
    | ReportNodeFault
    | ReportNodeOutage
    | ClearQuarantine
    | ReportInterruption
    | ClearInterruptions
    | PauseNode
    | WithholdGroups
    | ResumeNode
    | StopNode
    | SetNodeAttributes
    | SetNodeProperties
    | SetResourceWarning
    | ReportResourceEvent
    | ReportAutonomousRun
    | ReportStops
    | ReportReloadFailure
    | ResourcesStable
    | MoveGroup
    | AssignGroup
    | GroupReleased
    | RequestFailover
    | DenyFailover
    | CancelMove
    | AllowStart
    | SetQuorum
    | ReportQuorumAccess
    | ReportLeaseNeed
    | ReportStall
    | SetWitness
    | SetWitnessCredential
    | OpenWitness
    | CloseWitness
    | DropVote
    | AddDependency
    | RemoveDependency
    | SetAlternatives
    | AddPossibleOwner
    | SetAllOwners
    | RemovePossibleOwner
    | MoveResource
    | SetSyncSet
    | ReportReplicaStatus
    | ForcePrimary
    | RegisterType
    | DeleteType
    | SetTypeProperties
    | ReportMissingTypes
    | ReportUnready
    | ReportSecondCopies
    | ReportUnmetDuties
    | ReportListenerFaults
    | CreateResource
    | DeleteResource
    | SetResourceProperties
    | OnlineResource
    | OfflineResource
    | FailResource
    | RestartResources
    | ReportStates
    | ReportServing
    | ReportSuspensions
    | ReportOverlaps
    | ReportStartTime
    | StartOperation
    | SaveOperation
    | CancelOperation
    | PinValues
    | MarkRollout
    | RecordRevision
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
    """The administrator who requested the update."""


def flattened(update: Update) -> Iterator[Update]:
    """Yield the update itself, or the parts of a batch."""
    if isinstance(update, Batch):
        for part in update.updates:
            yield from flattened(part)
    else:
        yield update
