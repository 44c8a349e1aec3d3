"""Messages between the cluster service and a resource monitor.

A resource monitor is a separate process that runs resources and detects failures. As in MSCS, it "makes no policy
decision". The service sends commands and the monitor sends reports. Every command that starts or stops something
carries the group's *ownership epoch*. The monitor refuses commands with an epoch older than the newest it has seen for
that group (rule R1).

The monitor has a deadman timer (rule R4). ``LeaseExtended`` moves its deadline, which is in milliseconds on
CLOCK_BOOTTIME. That clock is shared by all processes of a machine and keeps running during suspend. When the deadline
passes, the monitor terminates all resources by itself and reports this once a service is listening again.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum, unique

from clussvc.model.facts.fact import Text
from clussvc.model.hot_values import hot_value
from clussvc.model.ids import GroupId, ResourceId
from clussvc.model.programs.system_users import SystemUser
from clussvc.model.resources.replicas import MirrorView, Primary, ReplicaStatus, WalHistory, WalPosition
from clussvc.model.resources.server_tls import ServerIdentity
from clussvc.model.settings import CHECKPOINT_BYTES_MAX
from clussvc.model.states import ResourceState, StateChangeReason
from clussvc.model.tags import tagged

PropertyValue = int | str | tuple[str, ...]
"""A property value: a DWORD or ULONG (int), a string or a multi-string."""


@unique
class LogLevel(Enum):
    """The four levels of the LogEvent callback."""

    INFORMATION = "information"
    WARNING = "warning"
    ERROR = "error"
    SEVERE = "severe"


@dataclass(frozen=True, slots=True, kw_only=True)
class ProviderSpec:
    """The information that a resource receives about one of its dependencies."""

    name: str
    type: str
    private: Mapping[str, PropertyValue] = field(default_factory=dict)
    """The declared, non-secret private properties with defaults filled in, as the node interprets them."""
    stands_for: str = ""
    """The name of a type that this provider can substitute for, such as IP Address for an IPv6 Address; empty
    if none.
    """


@dataclass(frozen=True, slots=True, kw_only=True)
class StateFolderSpec:
    """A directory that may have the state of a file server."""

    path: str
    disk: str = ""
    """The mount point of the group's disk that holds it; empty if none does."""
    is_named: bool = True
    """It is the StateFolder of one of the server's resources. Otherwise it only has the same name on another disk."""
    is_explicit: bool = False
    """That StateFolder is not the default."""


@dataclass(frozen=True, slots=True, kw_only=True)
class PreparationSpec:
    """A preparation that a node must have run before it starts a program."""

    key: str
    resource: str
    """The name of the resource whose preparation it is."""
    image: str | None = None
    """The container image that it pulls."""


@dataclass(frozen=True, slots=True, kw_only=True)
class CheckpointSpec:
    """A checkpoint: a file or directory that moves with a resource."""

    id: str
    path: str
    secret: bool = False
    content: str = ""
    """The content to restore when the resource comes online. If empty, the local files are kept."""
    version: int = 0
    """The version of the content. A node never restores a version twice, because its local files are newer by then."""
    saved: str = ""
    """The SHA-256 of the content that the cluster has stored; empty if there is none."""
    bytes_max: int = CHECKPOINT_BYTES_MAX
    """The maximum compressed size, given the space that the other checkpoints use."""


@dataclass(frozen=True, slots=True, kw_only=True)
class LiveMigration:
    """A live migration: a planned move during which the resource keeps running."""

    epoch: int
    """The epoch of the next owner."""
    address: str = ""
    """On the target node, the address at which the source node reaches it. Empty on the source node."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ResourceSpec:
    """Everything that a monitor needs to know about one resource. Times are in milliseconds."""

    resource: ResourceId
    name: str
    type: str
    group: GroupId
    group_name: str
    private: Mapping[str, PropertyValue] = field(default_factory=dict)
    """The private properties with the type's defaults filled in."""
    looks_alive_interval_ms: int = 5_000
    """0 means that the type reports failures by events and LooksAlive is not polled."""
    is_alive_interval_ms: int = 60_000
    pending_timeout_ms: int = 180_000
    """The timeout of a pending state (start or stop timeout). Reported progress restarts it."""
    network_name: str = ""
    """The Network Name that the resource's process sees as its host name; empty if none."""
    node_name: str = ""
    """The node on which the monitor runs."""
    instance: int = 0
    """The instance number if the resource belongs to an instance of a parallel group, otherwise 0."""
    base_name: str = ""
    """The resource name without the instance number. If empty, it equals ``name``."""
    providers: tuple[ProviderSpec, ...] = ()
    """The direct and indirect dependencies, nearest first."""
    maintenance: bool = False
    """Maintenance mode: while the resource is online, failures are logged but not reported."""
    checkpoints: tuple[CheckpointSpec, ...] = ()
    """The files and directories that move with the resource."""
    copies: int = 0
    """The number of replicas if a primary resource promotes one of this resource's instances, otherwise 0."""
    leader: Primary | None = None
    """The current primary among those replicas."""
    primary_address: str = ""
    """For a PostgreSQL replica without a floating address: that of the primary's node; empty if there is no primary."""
    journey: LiveMigration | None = None
    """The live migration by which the resource is leaving or arriving, if any."""
    instances: int = 0
    """The number of instances of its parallel group; 0 if its group runs on one node."""
    peer_addresses: tuple[tuple[str, str], ...] = ()
    """For addresses and PostgreSQL primaries: the other nodes' addresses, each preceded by the name of its node."""
    excluded_nodes: tuple[tuple[str, Text], ...] = ()
    """For a primary: the nodes that must stay out of the synchronous set, each with the reason."""
    down_nodes: tuple[str, ...] = ()
    """For a primary: the nodes that are down according to the replicated log."""
    group_serves: bool = False
    """For an address with a probe port and for a BGP route: the whole group serves clients on this node."""
    mirror: MirrorView | None = None
    """For the replica of a mirrored disk: the in-sync set and the owner."""
    suspend_ms: int = 0
    """How long the resource may stay suspended after the lease expires. 0 terminates it instead."""
    level: int = 0
    """The functional level of the cluster."""
    secret_names: tuple[str, ...] = ()
    """The case-folded names of the private properties that are marked or declared secret."""
    required_mounts: tuple[str, ...] = ()
    """The mount points that the resource needs."""
    preparations: tuple[PreparationSpec, ...] = ()
    """The preparations that a start waits for."""
    server_identity: ServerIdentity | None = None
    """For a replica: the subject of its certificate."""
    implied_mounts: tuple[str, ...] = ()
    """The mount points of the disks on which only its paths make it depend. They are not among ``providers``."""
    state_folders: tuple[StateFolderSpec, ...] = ()
    """For a file server or a share: the directories that may have the server's state."""
    reference_ids: Mapping[str, PropertyValue] = field(default_factory=dict)
    """The private properties that name other objects, with the ids of those in place of their names."""
    system_users: tuple[SystemUser, ...] = ()
    """The users that it names and that the cluster creates. A start creates those that are missing."""


# --- Commands (service to monitor) ------------------------------------------------------------------------------------


@tagged("OpenResource")
@dataclass(frozen=True, slots=True, kw_only=True)
class OpenResource:
    """Load the resource, or pass changed properties to one that is loaded. Does not bring it online."""

    spec: ResourceSpec


@tagged("CloseResource")
@dataclass(frozen=True, slots=True, kw_only=True)
class CloseResource:
    """Unload the resource, terminating it first if it is running."""

    resource: ResourceId


@tagged("BringOnline")
@dataclass(frozen=True, slots=True, kw_only=True)
class BringOnline:
    """Start the resource under ``epoch``. The monitor reports ONLINE_PENDING, then ONLINE or FAILED."""

    resource: ResourceId
    epoch: int
    reason: StateChangeReason = StateChangeReason.UNKNOWN


@tagged("TakeOffline")
@dataclass(frozen=True, slots=True, kw_only=True)
class TakeOffline:
    """Stop the resource gracefully, and terminate it if that fails. The monitor reports OFFLINE."""

    resource: ResourceId
    epoch: int
    reason: StateChangeReason = StateChangeReason.UNKNOWN


@tagged("TerminateResource")
@dataclass(frozen=True, slots=True, kw_only=True)
class TerminateResource:
    """Stop the resource immediately, aborting any call in progress. The monitor reports OFFLINE."""

    resource: ResourceId
    epoch: int
    reason: StateChangeReason = StateChangeReason.UNKNOWN


@tagged("ResumeResource")
@dataclass(frozen=True, slots=True, kw_only=True)
class ResumeResource:
    """Let a suspended resource continue under the new ``epoch``. The monitor reports ONLINE or FAILED."""

    resource: ResourceId
    epoch: int


@tagged("LeaseExtended")
@hot_value
class LeaseExtended:
    """Extend the deadman timer: resources may run until ``until_ms`` (CLOCK_BOOTTIME)."""

    until_ms: int
    budget_ms: int = 0
    """The time allowed for terminating everything after that, under the current timing. 0 keeps the previous value."""
    pause_ms: int = 0
    """The pause of a machine that the current timing tolerates; see ``Waits``. 0 keeps the previous value."""
    heartbeat_ms: int = 0
    """The heartbeat interval of the current timing. It comes with ``pause_ms``."""
    common_time_ms: int = 0
    """See :mod:`clussvc.quorum.membership.common_time`. It comes with ``pause_ms``."""


@tagged("TerminateEverything")
@dataclass(frozen=True, slots=True, kw_only=True)
class TerminateEverything:
    """Terminate every resource and clean up after an earlier monitor. The reply is EverythingTerminated.

    The reply carries ``ticket``, so that an old reply is never mistaken for a new one.
    """

    ticket: int
    why: Text
    piecemeal: bool = False
    """Reply as soon as only the cleanup after a crashed monitor remains. CrashCleanupFinished follows later."""
    keep: tuple[ResourceId, ...] = ()
    """Resources to suspend instead, or to leave suspended."""


@tagged("NetworkHealed")
@dataclass(frozen=True, slots=True, kw_only=True)
class NetworkHealed:
    """An unreachable node is reachable again. There is no reply.

    Hosts on its side of the network may have stale addresses cached, so online resources announce themselves again
    (gratuitous ARP).
    """


@tagged("LoadTypes")
@dataclass(frozen=True, slots=True, kw_only=True)
class LoadTypes:
    """Preload the resource types that the cluster uses, so that a failover does not wait for them. There is
    no reply.
    """

    names: tuple[str, ...]


@tagged("CopiesAnswered")
@dataclass(frozen=True, slots=True, kw_only=True)
class SyncSetAnswered:
    """The reply to SyncSetRequested: the replicated log has accepted or refused the request."""

    resource: ResourceId
    ticket: int
    refusal: Text = ""
    nodes: tuple[str, ...] = ()
    """The names of the nodes in the synchronous set."""
    term: int = 0
    down: tuple[str, ...] = ()
    """The members of the synchronous set whose node or replica is not running."""
    history: WalHistory | None = None
    """None if the resource was deleted."""


MonitorCommand = (
    OpenResource
    | CloseResource
    | BringOnline
    | TakeOffline
    | TerminateResource
    | ResumeResource
    | LeaseExtended
    | TerminateEverything
    | NetworkHealed
    | LoadTypes
    | SyncSetAnswered
)


# --- Reports (monitor to service) -------------------------------------------------------------------------------------


@tagged("MonitorStarted")
@dataclass(frozen=True, slots=True, kw_only=True)
class MonitorStarted:
    """A monitor process is ready for commands. It has no resources loaded yet."""

    pid: int


@tagged("ResourceReported")
@dataclass(frozen=True, slots=True, kw_only=True)
class ResourceReported:
    """The state of a resource changed, or a pending resource made progress.

    ``detail`` describes what failed, including the type's own text. FAILED for an online resource means that it failed
    while running; after BringOnline it means that the start failed. A failed resource has not been terminated unless
    ``terminated`` is set.
    """

    resource: ResourceId
    epoch: int
    state: ResourceState
    detail: Text = ""
    terminated: bool = False
    exited: bool = False
    """It failed because an essential process exited by itself, and not by a signal."""
    at_ms: int = field(default=0, compare=False)
    """When the state changed, on the core's clock; 0 if unknown. A busy service reads the report later."""


@tagged("CommandRefused")
@dataclass(frozen=True, slots=True, kw_only=True)
class MonitorCommandRefused:
    """A command had an outdated epoch, named a resource that is not open, or came too late.

    ``ending`` means that the monitor has terminated everything by itself or is about to. DeadmanFired follows.
    """

    resource: ResourceId
    epoch: int
    why: Text
    ending: bool = False


@tagged("EverythingTerminated")
@dataclass(frozen=True, slots=True, kw_only=True)
class EverythingTerminated:
    """The reply to TerminateEverything. ``left`` lists the resources that could not be stopped, normally none."""

    ticket: int
    left: tuple[ResourceId, ...] = ()
    undoing: tuple[ResourceId, ...] = ()
    """The resources whose cleanup after a monitor crash is still running. Only set if ``piecemeal`` was requested."""
    suspended: tuple[ResourceId, ...] = ()
    """The resources in ``keep`` that are suspended."""
    not_suspended: Mapping[ResourceId, Text] = field(default_factory=dict)
    """Why resources in ``keep`` could not be suspended. Those terminated only with their group are left out."""
    suspended_at_ms: int = 0
    """When the oldest of these suspensions began (CLOCK_BOOTTIME); 0 if there is none."""


@tagged("RemainsUndone")
@dataclass(frozen=True, slots=True, kw_only=True)
class CrashCleanupFinished:
    """The cleanup of a resource after a monitor crash has finished. If ``trouble`` is set, it failed and will be
    retried.
    """

    resource: ResourceId
    trouble: Text = ""


@tagged("DeadmanFired")
@dataclass(frozen=True, slots=True, kw_only=True)
class DeadmanFired:
    """The lease expired, and the monitor has terminated all resources by itself.

    The monitor starts nothing until it receives another TerminateEverything. Earlier commands may depend on resources
    that no longer run, and that command is the only proof that the service has received this report.
    """

    lease_ended_ms: int
    left: tuple[ResourceId, ...] = ()


@tagged("PropertyChanged")
@dataclass(frozen=True, slots=True, kw_only=True)
class PropertyChanged:
    """A script added, set or removed (``value`` is None) a private property.

    Also reports a changed checkpoint: then ``name`` is the checkpoint id and ``value`` is its content.
    """

    resource: ResourceId
    name: str
    value: PropertyValue | None


@tagged("CopiesTold")
@dataclass(frozen=True, slots=True, kw_only=True)
class SyncSetRequested:
    """A primary resource asks to record its synchronous set in the replicated log. The reply is SyncSetAnswered."""

    resource: ResourceId
    epoch: int
    ticket: int
    term: int = 0
    nodes: tuple[str, ...] | None = None
    """None starts a new term and queries the current set."""
    timeline: int = 0
    """The timeline that the primary reserves for its promotion."""
    read_quorum: int = 0
    """With ``nodes``, the new ``WalHistory.read_quorum``. 0 leaves it unchanged."""


@tagged("StandingsTold")
@dataclass(frozen=True, slots=True, kw_only=True)
class ReplicaStatusReported:
    """The status of replicas, sent by a replica or by the primary resource. There is no reply, so it is sent
    repeatedly.
    """

    resource: ResourceId
    standings: tuple[ReplicaStatus, ...]
    position: WalPosition | None = None
    """The position that all in-sync nodes have reached, as observed in ``term``."""
    term: int = 0


@tagged("ResourceLogged")
@dataclass(frozen=True, slots=True, kw_only=True)
class ResourceLogged:
    """Text for the service log, written by a resource type or script."""

    resource: ResourceId
    level: LogLevel
    text: Text


NOTICE_LENGTH_MAX = 600
"""The maximum length of a warning, an event or the reason for a failed reload."""
WARNINGS_MAX = 16
"""The maximum number of simultaneous warnings of one resource."""
KILLED_KEY = "killed-in-planned-stop"
"""The key of the WarningChanged that reports a kill during a planned stop. The service makes it an error event."""
RESTART_PENDING_KEY = "clussvc-restart-pending"
"""The key of the warning with which a monitor reports changed properties that the resource could not reload."""


@tagged("WarningChanged")
@dataclass(frozen=True, slots=True, kw_only=True)
class WarningChanged:
    """A resource has raised or reworded a warning, or with an empty text has cleared it."""

    resource: ResourceId
    key: str
    text: Text


@tagged("EventReported")
@dataclass(frozen=True, slots=True, kw_only=True)
class EventReported:
    """Text from a resource for the event history."""

    resource: ResourceId
    text: Text
    error: bool = False


@tagged("ReloadFailed")
@dataclass(frozen=True, slots=True, kw_only=True)
class ReloadFailed:
    """A running resource rejected changed properties and keeps running with the previous values.

    In ``rejected`` and ``last_good``, None means that the property is not set.
    """

    resource: ResourceId
    text: Text
    rejected: Mapping[str, PropertyValue | None]
    last_good: Mapping[str, PropertyValue | None]


ResourceNotice = WarningChanged | EventReported | ReloadFailed

SERVING_LEVEL = 5
"""The functional level from which monitors send ServingChanged."""


@tagged("ServingChanged")
@dataclass(frozen=True, slots=True, kw_only=True)
class ServingChanged:
    """A running resource has stopped serving its clients, or with an empty ``problem`` serves them again."""

    resource: ResourceId
    key: str
    problem: Text
    earliest_ms: int
    likely_ms: int
    latest_ms: int
    """When the change happened, on the node's steady clock."""


@tagged("MonitorDied")
@dataclass(frozen=True, slots=True, kw_only=True)
class MonitorDied:
    """The monitor process exited unexpectedly. All its resources count as failed.

    ``culprit`` is the resource whose entry point was running, if known.
    """

    why: Text
    culprit: ResourceId | None = None
    held: bool = False
    """Unused, but part of version 1 of the restart protocol."""
    running: tuple[ResourceId, ...] = ()
    """All resources whose entry points were running."""
    at_ms: int = field(default=0, compare=False)
    """When it exited, on the core's clock; 0 if unknown. It is reported after the processes that it left have ended."""


MonitorReport = (
    MonitorStarted
    | ResourceReported
    | MonitorCommandRefused
    | EverythingTerminated
    | CrashCleanupFinished
    | DeadmanFired
    | PropertyChanged
    | SyncSetRequested
    | ReplicaStatusReported
    | ResourceLogged
    | WarningChanged
    | EventReported
    | ReloadFailed
    | ServingChanged
    | MonitorDied
)
