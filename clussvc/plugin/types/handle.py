"""The ``Resource`` handle through which a type inspects and controls its resource, and what its methods return."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Protocol

from clussvc.model.ids import ResourceId
from clussvc.model.monitor_messages import LiveMigration, PreparationSpec, PropertyValue, StateFolderSpec
from clussvc.model.resources.replicas import MirrorView, ReplicaStatus, WalHistory, WalPosition
from clussvc.model.states import StateChangeReason
from clussvc.model.waits import Waits
from clussvc.plugin.takeover import Backlog
from clussvc.plugin.types.certificates import ServerCertificate


class Process(Protocol):
    """A process that belongs to a resource."""

    pid: int

    @property
    def ended(self) -> int | None:
        """The exit status, or the negated number of the signal that killed the process. None while it runs."""

    def wait(self, limit_ms: int) -> int | None:
        """Wait for the process to exit, and return ``ended``. Return None on timeout."""

    def send_signal(self, number: int) -> None:
        """Signal the process, but not its children, unless it has exited."""

    def describe_end(self) -> str:
        """Describe how the process exited."""


class Finished(Protocol):
    """Result of a command that ran to completion."""

    @property
    def status(self) -> int:
        """The exit status, or the negated number of the signal that killed the command."""

    @property
    def output(self) -> str:
        """Standard output and standard error together. Only the end is kept of a long output."""


class Properties(Protocol):
    """Private properties by case-insensitive name."""

    def __getitem__(self, name: str) -> PropertyValue: ...

    def __contains__(self, name: object) -> bool: ...

    def __iter__(self) -> Iterator[str]: ...

    def __setitem__(self, name: str, value: PropertyValue) -> None:
        """Change the property in the configuration of the cluster."""

    def __delitem__(self, name: str) -> None:
        """Remove the property from the configuration of the cluster."""

    def get(self, name: str, default: PropertyValue | None = None) -> PropertyValue | None:
        """Return the value, or ``default`` if the property is not set."""

    def latest(self, name: str) -> PropertyValue | None:
        """Return the value in the current cluster configuration, which the resource may not have applied yet."""

    def is_stored(self, name: str) -> bool:
        """Return whether the cluster has stored the value that the resource last set. The cluster may have
        refused it.
        """


class Provider(Protocol):
    """A resource that this one depends on. Its properties are also attributes: ``provider.Address``."""

    name: str
    type: str

    @property
    def properties(self) -> Mapping[str, PropertyValue]:
        """The declared properties that are not secret, by case-insensitive name."""

    def __getattr__(self, name: str) -> Any: ...


@dataclass(frozen=True, slots=True, kw_only=True)
class Copies:
    """State of a replica set as recorded in the replicated log."""

    nodes: frozenset[str]
    """Names of the in-sync nodes, which may be promoted. Empty if there has been no primary yet."""
    term: int
    down: frozenset[str] = frozenset()
    """The in-sync nodes that the replicated log records as down."""
    history: WalHistory = field(default_factory=WalHistory)
    """The recorded position and timelines."""


class LocalCopy(Protocol):
    """The replica on this node, as seen by the resource that promotes it."""

    @property
    def runs(self) -> bool:
        """Whether the replica has been online continuously since it was looked up."""

    @property
    def remains(self) -> Mapping[str, Any]:
        """The replica's ``type`` and its undo record (``made``), for that type's ``clean``. Empty if it has only
        processes.
        """

    @property
    def instance(self) -> object:
        """The replica's ``ResourceType``. Its other entry points may be running."""

    @property
    def is_unproven(self) -> bool:
        """Whether the replica may lack commits that it acknowledged before its start."""

    def promotion_obstacle(self) -> str:
        """Return why the replica must not be promoted now; empty if it may be."""

    def replication_position(self) -> str | None:
        """Call the replica's ``replication_position``."""

    def hasten_replay(self) -> Backlog | None:
        """Call the replica's ``hasten_replay``."""

    def promote(self) -> None:
        """Call the replica's ``promote``, once none of its other entry points is running."""

    def demote(self) -> None:
        """Call the replica's ``demote``, once none of its other entry points is running."""

    def terminate(self) -> None:
        """Terminate the replica, which counts as its failure. Raises an error if anything may still be running."""


class Resource(Protocol):
    """Handle through which a type inspects and controls its resource. All methods are thread-safe."""

    @property
    def id(self) -> ResourceId:
        """The identifier, which never changes."""

    @property
    def name(self) -> str:
        """The name that the administrator gave the resource."""

    @property
    def group_name(self) -> str:
        """The name of the resource's group."""

    @property
    def node_name(self) -> str:
        """The name of the node on which the resource runs."""

    @property
    def instance(self) -> int:
        """The instance number in a parallel group, starting at 1. It is 0 if the group runs on one node."""

    @property
    def instances(self) -> int:
        """The number of instances of its parallel group; 0 if its group runs on one node."""

    @property
    def level(self) -> int:
        """The functional level of the cluster. While it is not the newest, nodes of the previous release may run."""

    @property
    def copies(self) -> int:
        """The number of replicas if this is a replica resource, one of whose instances is promoted; otherwise 0."""

    @property
    def base_name(self) -> str:
        """The name without the instance number of a parallel group."""

    @property
    def peer_addresses(self) -> Sequence[tuple[str, str]]:
        """For addresses, replicas and primaries: the other nodes' addresses, as pairs of node name and address."""

    @property
    def primary_address(self) -> str:
        """For a replica without LeaderAddress: the address of the primary's node; empty if there is none."""

    @property
    def peers_have_certificates(self) -> bool:
        """For a replica: whether all replicas get a ``server_certificate``, so that it can insist on TLS.

        It is False while one of them runs under release 0.5.0.
        """

    def server_certificate(self) -> ServerCertificate | None:
        """For a replica: return its TLS certificate. Call it every few seconds, because it is renewed.

        It names the node, and the addresses and network names of the primary's and the readers' groups.
        """

    @property
    def excluded_nodes(self) -> Mapping[str, str]:
        """For a primary resource: the nodes that must stay out of the synchronous set now, each with the reason."""

    @property
    def down_nodes(self) -> frozenset[str]:
        """For a primary resource: the nodes that the cluster has declared down, or that have left it."""

    @property
    def mirror(self) -> MirrorView | None:
        """For the replica of a mirrored disk: what the replicated log says about that disk now."""

    @property
    def may_serve(self) -> bool:
        """Whether the node holds its lease at this moment and the resource has not been told to stop.

        Check it before a background thread changes anything outside the node.
        """

    @property
    def suspended(self) -> bool:
        """True from just before ``suspend`` until ``resume`` has returned, or else until the next start.

        Threads of the type must not act meanwhile. ``terminate`` also sees True after a suspension that failed halfway,
        and after the service and the monitor have both died.
        """

    @property
    def release_budget_ms(self) -> int:
        """The time that the timing profile allows for stopping all resources after the lease has expired."""

    @property
    def waits(self) -> Waits:
        """Timeouts for other nodes that follow the timing profile. Read it for each wait: the profile can change."""

    @property
    def common_time_ms(self) -> int:
        """A clock that stops while any node is paused. Use its differences for a timeout that outlasts a pause."""

    @property
    def lease_overdue_ms(self) -> int:
        """How long ago the lease expired; 0 while it runs. In ``suspend``, it shows a pause of the machine."""

    @property
    def suspend_left_ms(self) -> int:
        """The time that remains for suspending the group. Only meaningful in ``suspend`` and ``suspend_storage``."""

    @property
    def run_folder(self) -> Path:
        """The monitor's directory for files that need not outlive it. Its siblings belong to the other monitors."""

    @property
    def reason(self) -> StateChangeReason:
        """The reason for the current or most recent online, offline or terminate.

        ``reason.value`` is ``Move``, ``Failover``, ``Restart``, ``Shutdown`` (of the node), ``Dependency``,
        ``Administrator``, ``Rundown`` (the node terminates everything) or ``Unknown``. ``reason.is_planned`` is true
        for ``Move``, ``Shutdown`` and ``Administrator``. A group that follows a provider's planned stop gets ``Move``
        too. The first start after a stop of the whole cluster is a ``Move``. ``Unknown`` is for a
        probe, and for the termination of a resource that stays failed. ``FailedMove`` of MSCS is defined but never
        sent: a group that cannot start at its target continues with ``Failover``.
        """

    @property
    def journey(self) -> LiveMigration | None:
        """The live migration by which the resource is leaving or has just arrived. Only for types that declare
        ``travels``.
        """

    @property
    def pending_timeout_ms(self) -> int:
        """The longest time that the resource may stay pending without reporting progress."""

    @property
    def properties(self) -> Properties:
        """The private properties with which the resource runs, by name, as in ``properties["Port"]``.

        Assigning a value changes it for the whole cluster.
        """

    def log_information(self, text: str) -> None:
        """Write an informational message to the service log."""

    def log_warning(self, text: str) -> None:
        """Write a warning to the service log."""

    def log_error(self, text: str) -> None:
        """Write an error to the service log."""

    def log_output(self, text: str) -> None:
        """Add a tool's output to the resource's own log. In a script or a plug-in, ``print`` does the same."""

    def raise_warning(self, key: str, text: str) -> None:
        """Report a lasting condition that needs attention.

        The warning becomes an event, and shows in status and validation until it is cleared or the resource is started
        again. Repeating the call has no further effect.

        The key ``durability:NAME`` reports a setting that voids durability. ``move-loses-data:NAME`` reports data that
        only this node has: a planned move then needs ``--force``, and one that has begun returns to this node.
        ``stop-loses-data:NAME`` also guards stops and restarts. ``data-lost:NAME`` reports a loss, and stays on every
        node until ``cluster group clear-failures``.
        """

    def clear_warning(self, key: str) -> None:
        """Withdraw the warning with this key, if it is raised."""

    def report_serving(self, key: str, problem: str, *, at_least_ms: int = 0, at_most_ms: int | None = None) -> None:
        """Report why clients are not served although the resource runs, or with an empty ``problem`` that they are.

        Call it after every observation, with one key for each kind. Until the key has no problem any more, the group
        counts as down in status and availability. Nothing is restarted or moved. The problem has lasted ``at_least_ms``
        and ``at_most_ms``, by default at most since the last call without one.
        """

    def report_disk_protection(self, protected: bool) -> None:
        """Report whether a paused machine that resumes is kept from writing to the disks that the type claims.

        Call it in ``online``, before the first write. Unless they are protected, a failover waits for the fence.
        """

    def report_health(self, state: str, answer: str, *, limit_ms: int | None = None) -> bool:
        """Report the server's ``answer`` to a health check, and return the result for that check.

        ``busy`` and ``locked-out`` are warnings until a check no longer reports them. So is ``loading``, which also
        keeps a starting resource pending. Raises ClusterError(``not-alive``) for ``dead``, and for a state that has
        lasted ``limit_ms``. For ``loading`` that defaults to the pending timeout, and each new answer restarts it.
        """

    def report_event(self, text: str, *, error: bool = False) -> None:
        """Add a warning or an error to the event history. More than ten a minute go to the service log only."""

    def report_progress(self, checkpoint: int) -> None:
        """Report progress while pending. ``checkpoint`` is a progress counter: a new value restarts the pending
        timeout.
        """

    def report_drained(self) -> None:
        """Report during ``offline`` that no client is left, so that the other resources of the group may stop."""

    def report_waiting(self, subject: str) -> None:
        """Show in status what the start waits for, and restart the pending timeout. A stop then interrupts at once."""

    def limit_processes(self, *, memory_bytes: int = 0, cpu_percent: int = 0) -> None:
        """Limit the processes that ``start_process`` starts in this run, all together. 0 is no limit.

        Raises ClusterError(``limit-not-enforced``).
        """

    def other_group_of(self, pid: int) -> str:
        """Return the name of the group for which the cluster started a process; empty if it is this one, or unknown."""

    def report_memory_kills(self) -> None:
        """Add an event if the memory limit has cost processes since the last call. An essential one fails instead."""

    def failed(self, why: str) -> None:
        """Report that the resource, online or coming online, has failed."""

    def provider(self, type_name: str) -> Provider:
        """Return the nearest resource of that type on which this one depends, directly or indirectly.

        The result has ``name`` and the declared properties, as in ``provider("IP Address").Address``. An IPv6 Address
        is returned for IP Address if there is no IPv4 one. Raises ClusterError(``no-provider``).
        """

    def providers(self, type_name: str) -> Sequence[Provider]:
        """Return all dependencies of that type, nearest first. For IP Address, the IPv6 addresses come last."""

    @property
    def mount_points(self) -> Sequence[str]:
        """The mount points of the disks on which it depends, including those that only its paths imply."""

    @property
    def state_folders(self) -> Sequence[StateFolderSpec]:
        """The directories that may have the state of its server. Only built-in file servers and shares have any."""

    @property
    def preparations(self) -> Sequence[PreparationSpec]:
        """The preparations that a start waits for, by the latest properties. Only built-in programs have any."""

    def current_providers(self, type_name: str) -> Sequence[Provider]:
        """Like ``providers``, but for a Network Name with the alternatives that are online now, not at its start."""

    def wait_until[T](
        self,
        question: Callable[[], T],
        *,
        limit_ms: int | None = None,
        every_ms: int = 100,
        retry_on: tuple[type[Exception], ...] | None = None,
    ) -> T:
        """Call ``question`` until it returns a true value, and return that. An exception counts as false.

        The pending timeout does not expire during the wait. ``limit_ms`` defaults to the pending timeout. When it has
        passed, ClusterError(``not-in-time``) is raised with the last result or error. The wait ends at once if the
        resource fails or is told to stop.

        With ``retry_on``, only exceptions of these classes count as false, and any other is raised at once. So are a
        NameError, an unsafe path, a forbidden or wrong call, and a missing program, user or working directory.
        """

    def start_process(
        self,
        words: Sequence[str],
        *,
        folder: str = "/",
        environment: Mapping[str, str] | None = None,
        essential: bool = True,
        user: str | int = "",
        group: str | int = "",
        limits: Mapping[str, int | str] | None = None,
        host_name: str = "",
        privileged_ports: bool = False,
    ) -> Process:
        """Start a process of the resource in a session of its own.

        It runs as ``user``, with that user's groups and none of root's privileges; by default it runs as the monitor
        does. ``group`` replaces the user's primary group. ``limits`` maps ``nofile``, ``nproc``, ``memlock``, ``core``
        or ``stack`` to a number or ``unlimited``. ``host_name`` becomes the host name of the process where the system
        permits that, and is always passed in the variables HOSTNAME and COMPUTERNAME. With ``privileged_ports``, the
        user may bind ports below 1024.

        If an ``essential`` process exits while the resource is online or pending, the resource fails immediately.
        Output goes to the resource's log (``cluster resource logs``). Raises ClusterError: ``program-not-found``,
        ``folder-not-found``, ``user-not-found``, ``bad-limit``, ``start-failed``, or ``not-permitted`` if the resource
        may not start a process now or with these options.

        The environment contains ``CLUSSVC_NODE``, the node's name, and ``CLUSSVC_INSTANCE``, the instance number in a
        parallel group.
        """

    def need_process(self, process: Process) -> None:
        """Make a process essential that was started as not essential."""

    def hand_over_processes(self, successor: Resource) -> bool:
        """Give the started processes to a running resource of the same group and monitor, so that they outlast this
        one's stop. Returns False if it cannot take them.
        """

    def run(
        self,
        words: Sequence[str],
        *,
        limit_ms: int = 30_000,
        folder: str = "/",
        environment: Mapping[str, str] | None = None,
        user: str | int = "",
        group: str | int = "",
        limits: Mapping[str, int | str] | None = None,
        host_name: str = "",
    ) -> Finished:
        """Run a command to completion, and return a result with ``status`` and ``output``.

        Processes that it leaves behind belong to the resource. Raises the errors of ``start_process``, and
        ClusterError(``command-stuck``) after killing the command on timeout.
        """

    def last_output(self, limit_bytes: int = 4_096) -> str:
        """Return the end of the output of the resource's processes since it was last brought online, without
        control characters; empty if there is none.
        """

    def stop_left_ms(self, after_failure_ms: int | None = None, *, timeout_ms: int | None = None) -> int:
        """Return how much longer ``offline`` should wait for the service before it kills it.

        A planned stop (``reason.is_planned``) has the whole pending timeout, and the call then gets extra time for the
        kill. Any other stop has three quarters of it, or ``after_failure_ms`` if that is less. ``timeout_ms`` is the
        resource's own stop timeout. It replaces the first limit, and can only shorten the second.
        """

    def report_kill(self, why: str) -> None:
        """Report that ``offline`` could not stop the service cleanly. In a planned stop, that is an error event.

        Not needed if ``offline`` raises an error or times out, or if ``stop_processes`` does the killing.
        """

    def stop_processes(self, grace_ms: int) -> None:
        """Send SIGTERM to all processes of the resource, and kill those that remain after ``grace_ms``.

        In ``offline``, a kill is reported unless ``grace_ms`` is 0.
        """

    def watch_fd(self, fd: int, handler: Callable[[], None]) -> None:
        """Call ``handler`` whenever ``fd`` becomes readable, until ``unwatch_fd`` or the end of the resource.

        After 100 exceptions in a row, the watch ends with a warning.
        """

    def unwatch_fd(self, fd: int) -> None:
        """Stop watching ``fd``, after which it may be closed. Does not wait for a handler that is running."""

    def tell_copies(
        self, nodes: Iterable[str] | None, *, term: int = 0, timeline: int = 0, read_quorum: int = 0
    ) -> Copies:
        """Record the synchronous set, the nodes that may be promoted (:mod:`clussvc.state.replication.sync_set`).

        ``nodes=None`` begins a new term, and must precede any write. The result holds the in-sync nodes and the term to
        pass in later calls. ``timeline`` reserves that number for a promotion, so that no later primary uses it again.
        ``read_quorum`` records how many of the nodes the next promotion must compare; 0 leaves that unchanged.

        Returns once the replicated log has accepted the change. Raises ClusterError: ``copies-refused`` (nothing was
        changed, for example because another node is now the primary), ``outcome-unknown`` (repeat the same call).
        """

    def tell_standings(
        self, standings: Iterable[ReplicaStatus], *, position: WalPosition | None = None, term: int = 0
    ) -> None:
        """Report replica statuses. Each change becomes a log entry, so call this only every few seconds.

        ``position`` is the position that all in-sync nodes have reached. It is recorded if ``term`` is still current.
        """

    def local_copy(self, name: str) -> LocalCopy:
        """Return the instance of the named resource that is online on this node. Raises ClusterError(``no-copy``)."""

    def remember(self, record: Mapping[str, Any]) -> None:
        """Write an undo record before changing the system, so that ``clean`` can undo the change after a crash.

        Raises ClusterError(``not-permitted``) if the resource may not change the system now, such as during its stop.
        """

    def forget(self) -> None:
        """Delete the undo record, after the change has been undone."""
