"""Per-resource record in the monitor's state table: its state, its running call, and its pending work."""

from __future__ import annotations

import threading
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Protocol, runtime_checkable

from clussvc.model.monitor_messages import BringOnline, LiveMigration, ResourceSpec
from clussvc.model.resources.replicas import Primary
from clussvc.model.states import ResourceState
from clussvc.monitor.calls.pool import Call
from clussvc.monitor.handle.resource_handle import ResourceHandle
from clussvc.system.process.written_files import ProgramFiles


class TypeInstance(Protocol):
    """An instance of a resource type. ``clussvc.plugin.types.base.ResourceType`` documents the interface."""

    @property
    def knows_its_service(self) -> bool: ...

    @property
    def stop_during_start(self) -> str: ...

    def check_again(self) -> None: ...

    def open(self) -> None: ...

    def close(self) -> None: ...

    def online(self) -> None: ...

    def expect(self, migration: LiveMigration) -> None: ...

    def prepare_offline(self) -> None: ...

    def reload(self, changed: Sequence[str]) -> bool | None: ...

    def offline(self) -> None: ...

    def terminate(self) -> None: ...

    def resume_storage(self) -> None: ...

    def resume(self) -> None: ...

    def promotion_obstacle(self) -> str: ...

    def promote(self) -> None: ...

    def demote(self) -> None: ...

    def follow(self, leader: Primary) -> None: ...

    def fitness(self) -> int | None: ...

    def replication_position(self) -> str | None: ...

    def data_directories(self) -> Sequence[str]: ...

    def service_runs(self) -> bool: ...

    def looks_alive(self) -> bool: ...

    def is_alive(self) -> bool: ...


@runtime_checkable
class Announcing(Protocol):
    """Additional method of types whose resources are announced on the network."""

    def network_healed(self) -> None:
        """Repeat the announcement; see NetworkHealed. Must not block."""


@runtime_checkable
class FollowsGroup(Protocol):
    """Additional method of types that attract clients only while their whole group serves."""

    def set_group_serves(self, serves: bool) -> None:
        """Handle ``ResourceSpec.group_serves``, which is false when a run begins. Must not block."""


@runtime_checkable
class ReloadsOnRequest(Protocol):
    """Additional method of types that declare the property ReloadRequest."""

    def reload_program(self) -> None:
        """Apply the configuration files, whose properties have their latest values, and signal the program."""


@runtime_checkable
class SlowlyChecked(Protocol):
    """Additional method of types whose health checks enforce their own timeouts."""

    def health_check_timeout_ms(self) -> int:
        """Return the longest time that one poll can take. Called after ``online`` and ``reload``."""


@runtime_checkable
class RunsPrograms(Protocol):
    """Additional method of types that may come online before their program serves."""

    def start_proves_readiness(self) -> bool:
        """Return whether ``online`` has waited until the program was ready."""


@runtime_checkable
class WritesFiles(Protocol):
    """Additional method of types that run any program, whose data the cluster therefore does not know."""

    def program_files(self) -> ProgramFiles:
        """Return what is known about the files of the running program. Must not block."""


class TypeRegistry(Protocol):
    """Looks up resource types by name."""

    def preload(self, names: Sequence[str]) -> None:
        """Prepare for these types ahead of need."""

    def create(self, name: str, resource: Any) -> TypeInstance:
        """Create an instance for ``resource``. Raises ClusterError if the type is not installed."""

    def clean(self, name: str, record: Mapping[str, Any], resource: ResourceHandle | None = None) -> None:
        """Undo the changes in an undo record. ``resource`` is given if this monitor has it."""

    def cleaning_pids(self) -> set[int]:
        """Return the workers that only run ``clean``."""


@dataclass(slots=True)
class Termination:
    """A termination in progress, and what to report when it is done."""

    call: Call
    report: ResourceState | None
    """OFFLINE, FAILED, or None to report nothing, as when cleaning up after a call that returned late."""
    detail: str


@dataclass(slots=True)
class Suspension:
    """A suspension, from its first step until the resource has resumed or its termination begins."""

    since_ms: int
    """When it began (CLOCK_BOOTTIME)."""
    ends_ms: int
    """When the monitor terminates the resource, on the monotonic clock."""
    handlers: list[Callable[[], None]] = field(default_factory=list)
    """The event handlers that wait for the resume; at most one for each watched descriptor."""


@dataclass(slots=True)
class ResourceSlot:
    """The monitor's record of one resource. Only the main loop changes it, except where noted."""

    spec: ResourceSpec
    handle: ResourceHandle
    state: ResourceState = ResourceState.OFFLINE
    epoch: int = 0
    instance: TypeInstance | None = None
    """Set by the call that opens the resource."""
    call: Call | None = None
    """The running entry point, other than terminate."""
    stop_call: Call | None = None
    """A planned stop that runs beside the online call. It becomes ``call`` when that returns."""
    has_started: bool = False
    """Whether the online call of this run has succeeded. Set by that call."""
    is_inherited: bool = False
    """A dead monitor has started this script or plug-in resource, and its ``terminate`` has yet to be called."""
    hung: int = 0
    """Number of timed-out calls that have not returned. The resource is in hang mode while there are any."""
    termination: Termination | None = None
    queued: BringOnline | None = None
    """A start that waits for the current call to return."""
    want_open: bool = False
    want_close: bool = False
    check_space: Callable[[], None] | None = None
    want_is_alive: bool = False
    want_reload: bool = False
    """The properties changed while the resource was online or coming online."""
    expected: LiveMigration | None = None
    """The incoming live migration for which the offline resource is prepared. Processes started for it are kept until
    the resource is online.
    """
    want_expect: int | None = None
    """The start permit for an ``expect`` call that is still pending."""
    oversized: str = ""
    """Why the service could not send the current properties, without which the resource must not start."""
    ignored_failure: str = ""
    """The latest failure that was ignored in maintenance mode."""
    online_detail: str = ""
    """The words of :mod:`clussvc.model.resources.starts` that apply to this run."""
    suspension_obstacle: str = "it has not come online"
    """Why the type cannot suspend this run; empty if it can. Set by the call that starts or reloads the resource."""
    poll_timeout_ms: int = 0
    """Extends the timeout of a poll; see SlowlyChecked. Set by the same call."""
    suspension: Suspension | None = None
    """Set by a terminate-all, like the next two fields. The state of a suspended resource stays ONLINE."""
    suspend_call: Call | None = None
    """The latest call of ``suspend`` or ``suspend_storage``, until it has returned."""
    not_suspended: str = ""
    """Why this run was terminated instead of being suspended, if this resource was the cause."""
    resume_call: Call | None = None
    unreported_failure: str = ""
    """A failure during a terminate-all or a suspension. It is reported if the resource is told to resume."""
    entry_lock: threading.Lock = field(default_factory=threading.Lock)
    """Serialises entry point calls during one run, because a Leadership resource calls ``promote`` and ``demote`` from
    its own thread. Also guards the fields below.
    """
    is_primary: bool = False
    upstream: Primary | None = None
    score_due_ms: int = 0
    is_reporting: bool = False
    """Whether this run has a ReplicaReporter."""
    is_unproven: bool = False
    """Whether the replica may lack commits that it acknowledged before this run. Set by its ReplicaReporter."""
    query_lock: threading.Lock = field(default_factory=threading.Lock)
    """Taken before ``entry_lock`` by polls and by the reporter, so that a query that hangs fails the next poll."""
