"""What the service and a resource monitor say to each other.

A resource monitor is a process of its own that executes and detects; it decides nothing (MSCS: "makes no policy
decision"). Commands go down, reports come up. Every command that makes or ends something carries the *ownership epoch*
of the group, and the monitor refuses commands of an epoch older than the newest it has seen for that group (rule R1).

The monitor has a deadman (rule R4): ``LeaseExtended`` moves a deadline on the boot-time clock of this machine
(CLOCK_BOOTTIME, in milliseconds, the same for all processes of one machine and running on through suspend). When the
deadline passes, the monitor terminates everything on its own and reports it when somebody listens again.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum, unique

from clussvc.model.copies import History, Leader, Position, Standing
from clussvc.model.ids import GroupId, ResourceId
from clussvc.model.settings import CHECKPOINT_BYTES_MAX
from clussvc.model.states import ResourceState, StateChangeReason
from clussvc.model.tags import tagged

PropertyValue = int | str | tuple[str, ...]
"""A property: a DWORD or ULONG (int), a string, or a multi-string."""


@unique
class LogLevel(Enum):
    """The four levels of the LogEvent callback."""

    INFORMATION = "information"
    WARNING = "warning"
    ERROR = "error"
    SEVERE = "severe"


@dataclass(frozen=True, slots=True, kw_only=True)
class ProviderSpec:
    """What a resource may know of another one on which it depends."""

    name: str
    type: str
    private: Mapping[str, PropertyValue] = field(default_factory=dict)
    """What its type declares and is no secret, defaults filled in, as its node understands it."""
    stands_for: str = ""
    """Another type, in whose place it is taken by those who ask for that; empty: none."""


@dataclass(frozen=True, slots=True, kw_only=True)
class CheckpointSpec:
    """A file or folder that follows a resource."""

    id: str
    path: str
    secret: bool = False
    content: str = ""
    """What it is to be when the resource comes online; empty: what it is already."""
    version: int = 0
    """That of the content. A node restores none twice: what it has since then is newer."""
    saved: str = ""
    """The SHA-256 of the content that the cluster has; empty: none."""
    bytes_max: int = CHECKPOINT_BYTES_MAX
    """How large it may be when compressed, considering the other checkpoints."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Journey:
    """A planned move of a resource that keeps running through it."""

    epoch: int
    """Under which the next owner has it."""
    address: str = ""
    """On that node: where the last owner reaches it. Empty on the node that it leaves."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ResourceSpec:
    """All that a monitor must know of one resource. Times are in milliseconds."""

    resource: ResourceId
    name: str
    type: str
    group: GroupId
    group_name: str
    private: Mapping[str, PropertyValue] = field(default_factory=dict)
    """The private properties, defaults of the type filled in."""
    looks_alive_interval_ms: int = 5_000
    """0: the type reports failures by events alone and LooksAlive is not polled."""
    is_alive_interval_ms: int = 60_000
    pending_timeout_ms: int = 180_000
    """The longest silence in a pending state; a changed checkpoint restarts it."""
    network_name: str = ""
    """The Network Name that the resource's process is to see as its computer name; empty: none."""
    node_name: str = ""
    """The node on which the monitor runs."""
    instance: int = 0
    """The number of the instance of a parallel group that the resource belongs to; 0: its group is none."""
    base_name: str = ""
    """The resource's name without the number of the instance; empty: the name."""
    providers: tuple[ProviderSpec, ...] = ()
    """What the resource depends on, directly or through others, the nearest first."""
    maintenance: bool = False
    """While it is online, failures are noted and not reported."""
    checkpoints: tuple[CheckpointSpec, ...] = ()
    """The files and folders that follow it."""
    copies: int = 0
    """How many instances of it there are, if another resource is there to lead one of them; else 0."""
    leader: Leader | None = None
    """Which of them leads at present."""
    journey: Journey | None = None
    instances: int = 0
    """The number of instances of its parallel group; 0 if its group runs on one node."""
    peer_addresses: tuple[tuple[str, str], ...] = ()
    """For address resources: the addresses of the other nodes, each preceded by the name of its node."""


# --- commands: service to monitor ---------------------------------------------------------------------------------


@tagged("OpenResource")
@dataclass(frozen=True, slots=True, kw_only=True)
class OpenResource:
    """Load the resource, or take over changed properties of one that is loaded. Starts nothing that serves."""

    spec: ResourceSpec


@tagged("CloseResource")
@dataclass(frozen=True, slots=True, kw_only=True)
class CloseResource:
    """Forget the resource; it is terminated first if it runs."""

    resource: ResourceId


@tagged("BringOnline")
@dataclass(frozen=True, slots=True, kw_only=True)
class BringOnline:
    """Start the resource under ``epoch``; answered by ONLINE_PENDING reports and ONLINE or FAILED."""

    resource: ResourceId
    epoch: int
    reason: StateChangeReason = StateChangeReason.UNKNOWN


@tagged("TakeOffline")
@dataclass(frozen=True, slots=True, kw_only=True)
class TakeOffline:
    """Stop the resource gracefully; Terminate follows by itself when that fails. Answered by OFFLINE."""

    resource: ResourceId
    epoch: int
    reason: StateChangeReason = StateChangeReason.UNKNOWN


@tagged("TerminateResource")
@dataclass(frozen=True, slots=True, kw_only=True)
class TerminateResource:
    """Stop the resource at once, aborting whatever is under way. Answered by OFFLINE."""

    resource: ResourceId
    epoch: int
    reason: StateChangeReason = StateChangeReason.UNKNOWN


@tagged("LeaseExtended")
@dataclass(frozen=True, slots=True, kw_only=True)
class LeaseExtended:
    """Feed the deadman: everything may run until ``until_ms`` (CLOCK_BOOTTIME)."""

    until_ms: int
    budget_ms: int = 0
    """How long ending everything may take after that, by the present timings; 0: as it was."""


@tagged("TerminateEverything")
@dataclass(frozen=True, slots=True, kw_only=True)
class TerminateEverything:
    """Terminate every resource, and what an earlier monitor left behind. Answered by EverythingTerminated.

    ``ticket`` is returned in the answer, so that an old answer is never taken for a new one.
    """

    ticket: int
    why: str
    piecemeal: bool = False
    """Answer as soon as all that is missing is the undoing of what a dead monitor has left; RemainsUndone follows."""


@tagged("NetworkHealed")
@dataclass(frozen=True, slots=True, kw_only=True)
class NetworkHealed:
    """A node that could not be heard is heard again: hosts on its side of the network may know old whereabouts of what
    is online here, so it is announced once more. Not answered."""


@tagged("LoadTypes")
@dataclass(frozen=True, slots=True, kw_only=True)
class LoadTypes:
    """The cluster has resources of these types, and no failover is to wait until they are loaded. Not answered."""

    names: tuple[str, ...]


@tagged("CopiesAnswered")
@dataclass(frozen=True, slots=True, kw_only=True)
class CopiesAnswered:
    """The log has taken or refused what CopiesTold has said."""

    resource: ResourceId
    ticket: int
    refusal: str = ""
    nodes: tuple[str, ...] = ()
    """Whose copies are in step now, by name."""
    term: int = 0
    down: tuple[str, ...] = ()
    """Those of them that do not run."""
    history: History | None = None
    """None below functional level 2."""


MonitorCommand = (
    OpenResource
    | CloseResource
    | BringOnline
    | TakeOffline
    | TerminateResource
    | LeaseExtended
    | TerminateEverything
    | NetworkHealed
    | LoadTypes
    | CopiesAnswered
)


# --- reports: monitor to service ----------------------------------------------------------------------------------


@tagged("MonitorStarted")
@dataclass(frozen=True, slots=True, kw_only=True)
class MonitorStarted:
    """A monitor process is ready for commands; it knows no resource yet."""

    pid: int


@tagged("ResourceReported")
@dataclass(frozen=True, slots=True, kw_only=True)
class ResourceReported:
    """A resource's state changed, or a pending resource made progress.

    ``detail`` is a sentence for people (what failed, with the text of the type). A FAILED report while the resource was
    online says that it failed by itself; after BringOnline it says that the start failed. A failed resource has not
    been terminated yet, unless ``terminated`` says so.
    """

    resource: ResourceId
    epoch: int
    state: ResourceState
    detail: str = ""
    terminated: bool = False
    exited: bool = False
    """It failed because an essential process exited by itself, and not by a signal."""


@tagged("CommandRefused")
@dataclass(frozen=True, slots=True, kw_only=True)
class CommandRefused:
    """A command carried an epoch older than the newest seen, named a resource that is not open, or came too late.

    ``ending``: the monitor has ended everything on its own, or is about to, and DeadmanFired follows.
    """

    resource: ResourceId
    epoch: int
    why: str
    ending: bool = False


@tagged("EverythingTerminated")
@dataclass(frozen=True, slots=True, kw_only=True)
class EverythingTerminated:
    """The answer to TerminateEverything; ``left`` names resources that could not be stopped (normally empty)."""

    ticket: int
    left: tuple[ResourceId, ...] = ()
    undoing: tuple[ResourceId, ...] = ()
    """What a dead monitor has left of these is still being undone; only after ``piecemeal``."""


@tagged("RemainsUndone")
@dataclass(frozen=True, slots=True, kw_only=True)
class RemainsUndone:
    """What a dead monitor had left of this resource is gone. With a ``trouble`` it is not, and is tried again."""

    resource: ResourceId
    trouble: str = ""


@tagged("DeadmanFired")
@dataclass(frozen=True, slots=True, kw_only=True)
class DeadmanFired:
    """The lease ran out without being extended; the monitor has terminated everything on its own.

    It starts nothing until it is told to terminate everything once more: what was commanded before may rely on what
    runs no longer, and only by that word does the monitor know that its service has heard of it.
    """

    lease_ended_ms: int
    left: tuple[ResourceId, ...] = ()


@tagged("PropertyChanged")
@dataclass(frozen=True, slots=True, kw_only=True)
class PropertyChanged:
    """A script added, set or (``value`` None) removed a private property. Or a file that follows the resource has
    changed: then ``name`` is the identifier of the checkpoint, and ``value`` its content."""

    resource: ResourceId
    name: str
    value: PropertyValue | None


@tagged("CopiesTold")
@dataclass(frozen=True, slots=True, kw_only=True)
class CopiesTold:
    """What leads copies wants the log to know which nodes are in step with it. Answered by CopiesAnswered."""

    resource: ResourceId
    epoch: int
    ticket: int
    term: int = 0
    nodes: tuple[str, ...] | None = None
    """None: it begins to lead, and asks which they are."""
    timeline: int = 0
    """The timeline that it reserves for its promotion."""


@tagged("StandingsTold")
@dataclass(frozen=True, slots=True, kw_only=True)
class StandingsTold:
    """A copy says how it stands, or what leads copies says it of them. Not answered, and so said again and again."""

    resource: ResourceId
    standings: tuple[Standing, ...]
    position: Position | None = None
    """The position that all in-sync nodes have reached, as observed in ``term``."""
    term: int = 0


@tagged("ResourceLogged")
@dataclass(frozen=True, slots=True, kw_only=True)
class ResourceLogged:
    """Text for the cluster log, written by a resource type or script."""

    resource: ResourceId
    level: LogLevel
    text: str


NOTICE_LENGTH_MAX = 600
"""Characters of a warning, an event or the reason for a failed reload."""
WARNINGS_MAX = 16
"""Warnings that one resource may have at the same time."""


@tagged("WarningChanged")
@dataclass(frozen=True, slots=True, kw_only=True)
class WarningChanged:
    """A resource has raised or reworded a warning, or with an empty text has cleared it."""

    resource: ResourceId
    key: str
    text: str


@tagged("EventReported")
@dataclass(frozen=True, slots=True, kw_only=True)
class EventReported:
    """Text from a resource for the event history."""

    resource: ResourceId
    text: str
    error: bool = False


@tagged("ReloadFailed")
@dataclass(frozen=True, slots=True, kw_only=True)
class ReloadFailed:
    """A running resource rejected changed properties and runs on with the previous values. None: not set."""

    resource: ResourceId
    text: str
    rejected: Mapping[str, PropertyValue | None]
    last_good: Mapping[str, PropertyValue | None]


Notice = WarningChanged | EventReported | ReloadFailed


@tagged("MonitorDied")
@dataclass(frozen=True, slots=True, kw_only=True)
class MonitorDied:
    """The monitor process ended without being asked to; all its resources count as failed.

    ``culprit`` names the resource whose entry point was running, where that is known.
    """

    why: str
    culprit: ResourceId | None = None
    held: bool = False
    """The culprit is certain: its entry point held the interpreter, so that nothing else could run."""
    running: tuple[ResourceId, ...] = ()
    """All resources whose entry points were running."""


MonitorReport = (
    MonitorStarted
    | ResourceReported
    | CommandRefused
    | EverythingTerminated
    | RemainsUndone
    | DeadmanFired
    | PropertyChanged
    | CopiesTold
    | StandingsTold
    | ResourceLogged
    | WarningChanged
    | EventReported
    | ReloadFailed
    | MonitorDied
)
