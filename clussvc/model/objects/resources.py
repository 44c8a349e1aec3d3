"""A resource and its checkpoints."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from clussvc.model.facts.fact import Text
from clussvc.model.facts.resources.details import RestartPending
from clussvc.model.ids import GroupId, NodeId, ResourceId
from clussvc.model.monitor_messages import RESTART_PENDING_KEY, PropertyValue
from clussvc.model.resources.conditions import FAILED_ATTEMPT, RELOAD_DUE, code_in
from clussvc.model.resources.data.local_writes import LOCAL_WRITES
from clussvc.model.resources.failures import IGNORED_FAILURE, NodeFailure
from clussvc.model.resources.replicas import ReplicaStatus, WalHistory
from clussvc.model.resources.starts import StartRecord
from clussvc.model.states import ResourceState
from clussvc.model.tags import tagged


@dataclass(frozen=True, slots=True, kw_only=True)
class ReloadFailure:
    """A change of private properties that a running resource has rejected."""

    node: str
    reason: Text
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
    local_directories: tuple[str, ...] = ()
    """The directories whose files may stay behind when the group moves."""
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
    detail: Text = ""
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
    warnings: Mapping[str, Text] = field(default_factory=dict)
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
        hidden = (IGNORED_FAILURE, RESTART_PENDING_KEY, FAILED_ATTEMPT, RELOAD_DUE, LOCAL_WRITES)
        return tuple(dict.fromkeys(text for key, text in self.warnings.items() if code_in(key) not in hidden))

    @property
    def restart_pending(self) -> str:
        """A clause that names the changes that wait for a restart of the running resource; empty if there are none."""
        return self.warnings.get(RESTART_PENDING_KEY, "") if self.state is ResourceState.ONLINE else ""

    def awaits_restart_for(self, name: str) -> bool:
        """Return whether a change of this private property waits for a restart of the running resource."""
        pending = RestartPending.within(self.restart_pending)
        return pending is not None and name in pending.properties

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
