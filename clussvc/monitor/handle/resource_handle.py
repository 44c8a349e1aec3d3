"""Resource handle: the ``Resource`` object through which a resource type or script acts.

Everything that a type creates goes through the handle, so that it can be stopped whatever the type does. Starting a
process and writing an undo record are refused while the resource is being stopped; the check and the stop take the same
lock. Calls that stop something (offline, terminate, close, suspend) may run commands at any time; the processes that
these leave behind are killed.

A *run* lasts from one start of the resource until it stops or fails. Runs are numbered.
"""

from __future__ import annotations

import contextlib
import os
import select
import signal
import threading
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any, Final, Protocol, TypeVar

from clussvc.model.errors import ClusterError
from clussvc.model.ids import ResourceId
from clussvc.model.monitor_messages import (
    KILLED_KEY,
    RESTART_PENDING_KEY,
    RESTART_PENDING_PREFIX,
    LogLevel,
    PropertyValue,
    ReloadFailed,
    ResourceNotice,
    ResourceSpec,
    WarningChanged,
)
from clussvc.model.resources.data.disk_protection import FENCE_WAIT_LEVEL, PROTECTED, PROTECTION_KEY, UNPROTECTED
from clussvc.model.resources.failures import NOT_FINISHED, WAITING_FOR
from clussvc.model.resources.replicas import PROMOTION_SCORE_MAX, STATUS_TEXT_MAX, ReplicaStatus, WalPosition
from clussvc.model.resources.server_tls import ServerIdentity, identity_in
from clussvc.model.states import StateChangeReason
from clussvc.monitor.calls.health import ServerHealth
from clussvc.monitor.calls.safe_points import without_abort
from clussvc.monitor.calls.workers import Call, CallKind, CallPool
from clussvc.monitor.failsafe.deadman import StartGate
from clussvc.monitor.failsafe.undo_log import UndoLog, UndoRecord
from clussvc.monitor.fd_watcher import with_failure_limit
from clussvc.monitor.isolation import arguments
from clussvc.monitor.isolation.rate_limit import RateLimit
from clussvc.monitor.notices import NoticeLimiter, notice_text
from clussvc.monitor.process.cgroups import MonitorCgroups, ResourceOrigin
from clussvc.monitor.process.outputs import Outputs
from clussvc.monitor.process.spawner import ManagedProcess, Spawner, SpawnRequest
from clussvc.monitor.wait import poll_until_true
from clussvc.plugin.masking import decoded_tail, head
from clussvc.plugin.sdk.finished_command import FinishedCommand
from clussvc.plugin.sdk.output_tail import with_output
from clussvc.plugin.sdk.property_bag import PropertyBag, plain_text
from clussvc.plugin.sdk.provider import ProviderHandle, provider_in, providers_in
from clussvc.plugin.types.base import Copies, LocalCopy, Process
from clussvc.plugin.types.certificates import ServerCertificate
from clussvc.system import masking
from clussvc.system.process.limits import Limits
from clussvc.system.process.run_as import RunAs
from clussvc.system.process.tree import (
    RESOURCE_MARKER,
    RUN_MARKER,
    ProcessSelector,
    kill_all,
    list_processes,
    living,
    send_signal,
    started_at,
    tree_of,
)
from clussvc.system.syscalls import monotonic_ms

OUTPUT_BYTES_MAX: Final = 65_536
"""How much of a command's output is kept."""
LAST_OUTPUT_BYTES: Final = 4_096
BUSY_PER_TIMEOUT: Final = 4
"""How many progress reports a waiting resource sends per pending timeout."""
STOP_STEP_MS_MIN: Final = 1_000
"""What ``stop_left_ms`` grants the last steps of a stop whose time is used up."""
KILL_MARGIN_MS: Final = 10_000
"""Time beyond the pending timeout in which a type that uses ``stop_left_ms`` kills its service and cleans up."""
HOSTS_MAX: Final = 100
"""A replica's certificate keeps former names and addresses only up to this total."""

T = TypeVar("T")

_CRASH_SIGNALS: Final = (signal.SIGSEGV, signal.SIGABRT, signal.SIGBUS, signal.SIGILL, signal.SIGFPE)
_PENDING: Final = frozenset({CallKind.ONLINE, CallKind.OFFLINE})
_STOPPING: Final = frozenset({CallKind.OFFLINE, CallKind.TERMINATE, CallKind.CLOSE})


class HandleSink(Protocol):
    """The monitor as a handle sees it. Methods may be called from any thread, and do not block unless noted."""

    def logged(self, resource: ResourceId, level: LogLevel, text: str) -> None:
        """Write to the service log."""

    def noticed(self, notice: ResourceNotice) -> None:
        """Report a warning, an event or a failed reload."""

    def lease_runs(self) -> bool:
        """Return whether the node holds its lease."""

    def lease_overdue_ms(self) -> int:
        """Return how long ago the lease expired; 0 while it runs."""

    def release_budget_ms(self) -> int:
        """Return the release budget of the current timing profile."""

    def progressed(self, resource: ResourceId, detail: str) -> None:
        """Report progress of a pending resource."""

    def failed(self, resource: ResourceId, run: int, why: str) -> None:
        """Report a failure during the run with this number."""

    def property_changed(self, resource: ResourceId, name: str, value: PropertyValue | None) -> None:
        """Report that a private property was set or removed."""

    def request_sync_set(
        self, resource: ResourceId, term: int, nodes: Iterable[str] | None, timeline: int = 0, read_quorum: int = 0
    ) -> Copies:
        """See ``Resource.tell_copies``. Blocks."""

    def report_replica_status(
        self,
        resource: ResourceId,
        standings: tuple[ReplicaStatus, ...],
        position: WalPosition | None = None,
        term: int = 0,
    ) -> None:
        """See ``Resource.tell_standings``."""

    def local_copy(self, name: str) -> LocalCopy:
        """See ``Resource.local_copy``."""

    def server_certificate(self, identity: ServerIdentity) -> ServerCertificate | None:
        """See ``Resource.server_certificate``. Reads the node's keys."""

    def watch(self, resource: ResourceId, fd: int, handler: Callable[[], None] | None) -> None:
        """Call ``handler`` when ``fd`` is readable. None removes the watch, and blocks until the main loop
        has done so.
        """


class ResourceHandle:
    """One resource as its type sees it. ``clussvc.plugin.types.base.Resource`` documents the interface."""

    def __init__(
        self,
        spec: ResourceSpec,
        *,
        run_folder: Path,
        sink: HandleSink,
        gate: StartGate,
        spawner: Spawner,
        pool: CallPool,
        undo_log: UndoLog,
        cgroups: MonitorCgroups,
        outputs: Outputs,
    ) -> None:
        self.spec = spec
        self._disk_protection = ""
        """A report that waits for the functional level that can store it."""
        self._sink, self._gate, self._spawner, self._pool = sink, gate, spawner, pool
        self._run_dir, self._undo_log, self._outputs, self._cgroups = run_folder, undo_log, outputs, cgroups
        self._resource_log = outputs.logs.log_of(spec.resource)
        self.has_spawned = False
        """Whether this handle has ever started or taken over a process."""
        self._origin = ResourceOrigin(cgroups, spec.resource)
        self._permit: int | None = None
        self._run = self._printed_before_run = 0
        self.exited_in_run = -1
        """The number of the latest run in which an essential process exited or crashed, and was not killed."""
        self._checkpoint: int | None = None
        self._busy_count = 0
        self.is_waiting = False
        """Whether the start of this run has reported that it only waits."""
        self._limits: Limits | None = None
        self.stop_began_ms: int | None = None
        """When ``offline`` was called in this run, on the monotonic clock."""
        self._killed_in_run = -1
        self._processes: dict[int, ManagedProcess] = {}
        self._essential: list[tuple[ManagedProcess, int]] = []
        """The essential processes of this run, each with the offset at which its output begins."""
        self._commands: dict[ManagedProcess, Call | None] = {}
        """The commands that ``run`` is waiting for, with the calls that started them."""
        self.replica_name = ""
        """The replica that this run has looked up in order to promote it."""
        self._fds: dict[object, int] = {}
        """The watched descriptors, by the number or file object that was passed."""
        self._adopted: dict[int, int] = {}
        """Processes that entry points forked directly: pid and start time."""
        self.call: Call | None = None
        """The current call, set by the monitor. Processes forked by its thread belong to the resource."""
        self._lock = threading.Lock()
        self.reason = StateChangeReason.UNKNOWN
        self.suspended = False
        self.suspend_by_ms = 0
        """The deadline of the suspension in progress, on the monotonic clock."""
        self._current_providers = spec.providers
        self._log_limit, self._progress_limit, self._change_limit = RateLimit(), RateLimit(), RateLimit()
        self._dropped_lines = 0
        self._notices = NoticeLimiter(self.id, sink.noticed, self._log)
        self.server_health = ServerHealth(self, lambda: (process.pid for process in living(self._tree())))
        self.properties = self._bag(spec)
        self.server_identity: ServerIdentity | None = None
        self.apply_live_settings(spec)

    # --- Used by the monitor ------------------------------------------------------------------------------------------

    def begin_run(self, spec: ResourceSpec, permit: int, reason: StateChangeReason) -> None:
        """Begin a new run with the current properties. Things may be started under ``permit``."""
        self.spec = spec
        self._current_providers = spec.providers
        self.properties = self._bag(spec)
        self.reason = reason
        self._checkpoint = self.stop_began_ms = self._limits = None
        self.is_waiting = False
        self._printed_before_run = self._resource_log.printed_bytes()
        self._notices.begin_run()
        self.server_health.clear()
        self.suspended, self.replica_name, self._essential = False, "", []
        with self._gate.lock:
            self._run += 1
            self._permit = permit

    @property
    def run_number(self) -> int:
        """The number of the current run, which identifies stale failure reports."""
        return self._run

    @property
    def in_run(self) -> bool:
        """Whether a run has begun and not ended. A suspension does not end it."""
        return self._permit is not None

    def continue_run(self, permit: int) -> None:
        """Continue a suspended run under a new permit."""
        with self._gate.lock:
            if self._permit is not None:
                self._permit = permit

    def end_suspension(self) -> bool:
        """Clear ``suspended`` after a resume. Returns False if a terminate-all has begun meanwhile."""
        with self._gate.lock:
            if self._gate.valid(self._permit):
                self.suspended = False
            return not self.suspended

    def describe_exit(self) -> str:
        """Describe the exit of an essential process of this run; empty if all of them are alive."""
        return next((self._describe_end(*each) for each in self._essential if each[0].ended is not None), "")

    def explain_failure(self) -> str:
        """Like ``describe_exit``, for a health check that has noticed the exit before its watcher."""
        for process, printed in self._essential:
            if process.ended is not None:
                return self._record_exit(process, self._run, printed)
        return ""

    def _record_exit(self, process: ManagedProcess, run: int, printed: int) -> str:
        """Note whether the program ended by its own fault, which counts towards a crash loop, and describe its end."""
        status = process.ended or 0
        if status >= 0 or -status in _CRASH_SIGNALS or self._ran_out_of_memory(process):
            self.exited_in_run = run
        return self._describe_end(process, printed)

    def _describe_end(self, process: ManagedProcess, printed: int) -> str:
        cause = process.describe_end() + (", out of memory (MemoryLimit)" if self._ran_out_of_memory(process) else "")
        if process.ended == 0 and "CommandLine" in self.properties:
            cause += ", but it must stay in the foreground and not daemonize"
        return plain_text(with_output(cause, self._resource_log.last_output(LAST_OUTPUT_BYTES, printed)))

    def _ran_out_of_memory(self, process: ManagedProcess) -> bool:
        """Return whether the memory limit explains an exit. A shell or podman passes its child's kill on as 137."""
        if self._limits is None:
            return False
        was_killed = process.ended in (-signal.SIGKILL, 128 + signal.SIGKILL)
        return self._limits.memory_kills() > (0 if was_killed else self._limits.reported_kills)

    def kill_command_of(self, call: Call) -> None:
        """Kill the command for which an aborted call is waiting, so that the call returns."""
        with self._lock:
            for process, caller in self._commands.items():
                if caller is call and process.pid in self._processes:
                    with contextlib.suppress(OSError):
                        os.killpg(process.pid, signal.SIGKILL)

    def interrupt_command_of(self, call: Call) -> bool:
        """Send SIGTERM to the command for which a call is waiting, but not to its children. Return whether it waits."""
        with self._lock:
            commands = [process for process, caller in self._commands.items() if caller is call]
            for process in commands:
                if process.pid in self._processes:
                    with contextlib.suppress(OSError):
                        os.kill(process.pid, signal.SIGTERM)
        return bool(commands)

    def end_run(self) -> None:
        """Refuse all further starts."""
        with self._gate.lock:
            self._permit = None

    def renew(self, spec: ResourceSpec) -> None:
        """Apply changed properties while the resource is not running."""
        self.reason = StateChangeReason.UNKNOWN
        self.spec = spec
        self.properties = self._bag(spec)

    def apply_live_settings(self, spec: ResourceSpec) -> None:
        """Apply the settings that take effect immediately, even while running. The next call uses the new timeout."""
        self.properties.receive(spec.private)
        self._declare_secrets(spec)
        self.mirror = spec.mirror
        self.excluded_nodes = dict(spec.excluded_nodes)
        self.primary_address = spec.primary_address
        self._update_identity(spec)
        # A provider that keeps running still has the values with which it started.
        known = {each.name: each for each in self._current_providers}
        self._current_providers = tuple(known.get(each.name, each) for each in spec.providers)
        self.journey = spec.journey
        self._pending_timeout_ms = spec.pending_timeout_ms
        self._send_disk_protection(spec.level)

    def _update_identity(self, spec: ResourceSpec) -> None:
        """Keep the former hosts during a run, because a changed address serves clients until it is restarted."""
        identity, former = identity_in(spec.providers), self.server_identity
        if identity is not None and former is not None and self.in_run:
            hosts = tuple(dict.fromkeys((*identity.hosts, *former.hosts)))
            identity = replace(identity, hosts=hosts[: max(HOSTS_MAX, len(identity.hosts))])
        self.server_identity = identity

    def changed_in(self, spec: ResourceSpec) -> tuple[str, ...]:
        """Return the names of the properties that were changed in the cluster, not by the resource, and not yet
        applied.
        """
        return self.properties.changed_in(spec.private)

    def apply_properties(self, spec: ResourceSpec, changed: Sequence[str]) -> None:
        """Apply the new values of these properties while the resource is running."""
        self.properties = self.properties.with_values(spec.private, changed)

    def report_restart_pending(self, spec: ResourceSpec) -> None:
        """Report which changed properties wait for the next start, or that none does any more."""
        if names := self.properties.awaiting_restart(spec.private):
            self._notices.raise_warning(RESTART_PENDING_KEY, RESTART_PENDING_PREFIX + ", ".join(names))
        else:
            self._notices.clear_warning(RESTART_PENDING_KEY)

    def reload_failed(self, spec: ResourceSpec, changed: Sequence[str], reason: str) -> None:
        """Report that the resource keeps running without these properties of ``spec``."""
        rejected = self.properties.reject(spec.private, changed)
        last_good = {name: self.properties.get(name) for name in changed}
        self._sink.noticed(ReloadFailed(resource=self.id, text=reason, rejected=rejected, last_good=last_good))

    def still_busy(self) -> None:
        """Restart the pending timeout."""
        self._busy_count += 1
        self._progress(self._busy_count)

    def kill_processes(self, limit_ms: int) -> tuple[int, ...]:
        """Kill the whole process tree and reap it. Returns the pids that could not be killed, normally none."""
        # A large process takes long to exit. Wait for that, unless the release budget is running.
        wait_until_ms = 0 if self.reason is StateChangeReason.RUNDOWN else monotonic_ms() + limit_ms
        exiting = self._origin.exiting
        left = kill_all(
            self._tree(),
            limit_ms,
            self._origin.kill,
            lambda process: exiting.is_harmless(process) and monotonic_ms() >= wait_until_ms,
        )
        self.reap_exited()
        self._origin.forget()
        if not left:
            self._cgroups.tags.forget_inherited(self.id)
        return left

    def wait_for_exits(self) -> None:
        """Wait until the processes that were killed earlier have closed their ports and files."""
        self._origin.wait_for_exits()

    def reap_exited(self) -> None:
        """Reap exited processes. Do not call this while the resource still needs to notice their exit."""
        with self._lock:
            ended = [process for process in self._processes.values() if process.ended is not None]
        for process in ended:
            self.unwatch_fd(process.pidfd)
            self._reap(process)

    def adopt(self, pids: set[int]) -> None:
        """Record processes that belong to the resource although they were not started through the handle."""
        if not pids and not self._adopted:
            return
        with self._lock:
            found = {pid: started_at(pid) for pid in self._adopted.keys() | pids}
            self._adopted = {
                pid: started
                for pid, started in found.items()
                if started is not None and self._adopted.get(pid, started) == started
            }

    def tracked(self) -> set[int]:
        """Return the pids that only this handle may reap."""
        with self._lock:
            return set(self._processes)

    # --- Used by the resource type ------------------------------------------------------------------------------------

    @property
    def id(self) -> ResourceId:
        return self.spec.resource

    @property
    def name(self) -> str:
        return self.spec.name

    @property
    def group_name(self) -> str:
        return self.spec.group_name

    @property
    def node_name(self) -> str:
        """The name of the node on which the resource runs."""
        return self.spec.node_name

    @property
    def instance(self) -> int:
        """The instance number in a parallel group; 0 if the group runs on one node."""
        return self.spec.instance

    @property
    def instances(self) -> int:
        return self.spec.instances

    @property
    def level(self) -> int:
        return self.spec.level

    @property
    def copies(self) -> int:
        return self.spec.copies

    @property
    def base_name(self) -> str:
        """The name without the instance number."""
        return self.spec.base_name or self.spec.name

    @property
    def peer_addresses(self) -> tuple[tuple[str, str], ...]:
        return self.spec.peer_addresses

    @property
    def peers_have_certificates(self) -> bool:
        identity = self.server_identity
        return identity is not None and identity.peers_have_certificates

    def server_certificate(self) -> ServerCertificate | None:
        identity = self.server_identity
        return None if identity is None else self._sink.server_certificate(identity)

    @property
    def may_serve(self) -> bool:
        with self._gate.lock:
            permitted = self._gate.valid(self._permit)
        return permitted and self._sink.lease_runs()

    @property
    def release_budget_ms(self) -> int:
        return self._sink.release_budget_ms()

    @property
    def lease_overdue_ms(self) -> int:
        return self._sink.lease_overdue_ms()

    @property
    def suspend_left_ms(self) -> int:
        return max(self.suspend_by_ms - monotonic_ms(), 0)

    @property
    def run_folder(self) -> Path:
        return self._run_dir

    @property
    def pending_timeout_ms(self) -> int:
        return self._pending_timeout_ms

    def log_information(self, text: str) -> None:
        self._log(LogLevel.INFORMATION, text)

    def log_warning(self, text: str) -> None:
        self._log(LogLevel.WARNING, text)

    def log_error(self, text: str) -> None:
        self._log(LogLevel.ERROR, text)

    def raise_warning(self, key: str, text: str) -> None:
        if self._notices.raise_warning(key, text):
            self._change_limit.pace()

    def clear_warning(self, key: str) -> None:
        self._notices.clear_warning(key)

    def clear_lasting_warning(self, key: str) -> None:
        """Withdraw a warning even if this run has not raised it."""
        self._notices.clear_lasting_warning(key)

    def report_disk_protection(self, protected: bool) -> None:
        self._disk_protection = PROTECTED if protected else UNPROTECTED
        self._send_disk_protection(self.spec.level)

    def _send_disk_protection(self, level: int) -> None:
        if level < FENCE_WAIT_LEVEL:
            return
        text, self._disk_protection = self._disk_protection, ""
        if text:
            self._sink.noticed(WarningChanged(resource=self.id, key=PROTECTION_KEY, text=text))

    def report_health(self, state: str, answer: str, *, limit_ms: int | None = None) -> bool:
        if limit_ms is not None:
            arguments.check_duration("limit_ms", limit_ms)
        call = self._pool.current()
        is_starting = call is not None and call.kind is CallKind.ONLINE
        return self.server_health.report(state, answer, limit_ms=limit_ms, is_starting=is_starting)

    def report_event(self, text: str, *, error: bool = False) -> None:
        self._notices.report_event(text, error=bool(error))

    def report_progress(self, checkpoint: int) -> None:
        if checkpoint != self._checkpoint:
            self._checkpoint = checkpoint
            self._progress(checkpoint)

    def report_waiting(self, subject: str) -> None:
        self.is_waiting = True
        if self._progress_limit.allows():
            self._sink.progressed(self.id, WAITING_FOR + " ".join(plain_text(subject).split()))

    def limit_processes(self, *, memory_bytes: int = 0, cpu_percent: int = 0) -> None:
        self._limits = self._cgroups.new_limits(self.id)
        self.has_spawned = True  # The termination then removes the cgroups.
        self._limits.apply(memory_bytes, cpu_percent)

    def report_memory_kills(self) -> None:
        if self._limits is None or self.describe_exit():
            return
        kills = self._limits.memory_kills() - self._limits.reported_kills
        if kills > 0:
            self._limits.reported_kills += kills
            self.report_event(f"{kills} of its processes ran out of memory (MemoryLimit) and were killed", error=True)

    def failed(self, why: str) -> None:
        self._sink.failed(self.id, self._run, plain_text(why))
        self._change_limit.pace()

    def provider(self, type_name: str) -> ProviderHandle:
        return provider_in(self.spec, type_name)

    def providers(self, type_name: str) -> tuple[ProviderHandle, ...]:
        return providers_in(self.spec, type_name)

    def current_providers(self, type_name: str) -> tuple[ProviderHandle, ...]:
        return providers_in(replace(self.spec, providers=self._current_providers), type_name)

    def tell_copies(
        self, nodes: Iterable[str] | None, *, term: int = 0, timeline: int = 0, read_quorum: int = 0
    ) -> Copies:
        return self._sink.request_sync_set(
            self.id,
            arguments.sendable("term", term, int),
            None if nodes is None else arguments.sendable("nodes", tuple(nodes), tuple[str, ...]),
            arguments.sendable("timeline", timeline, int),
            arguments.sendable("read_quorum", read_quorum, int),
        )

    def tell_standings(
        self, standings: Iterable[ReplicaStatus], *, position: WalPosition | None = None, term: int = 0
    ) -> None:
        bounded = (
            replace(
                each,
                fitness=max(-PROMOTION_SCORE_MAX, min(int(each.fitness), PROMOTION_SCORE_MAX)),
                words=head(plain_text(each.words), STATUS_TEXT_MAX),
            )
            for each in standings
        )
        self._sink.report_replica_status(
            self.id,
            arguments.sendable("standings", tuple(bounded), tuple[ReplicaStatus, ...]),
            arguments.sendable("position", position, WalPosition | None),
            arguments.sendable("term", term, int),
        )
        self._change_limit.pace()

    def local_copy(self, name: str) -> LocalCopy:
        self.replica_name = arguments.system_text("name", name)
        return self._sink.local_copy(self.replica_name)

    def wait_until(self, question: Callable[[], T], *, limit_ms: int | None = None, every_ms: int = 100) -> T:
        call = self._pool.current()
        timeout_ms = self.pending_timeout_ms
        awaits_start = limit_ms is None and call is not None and call.kind is CallKind.ONLINE
        limit_ms = timeout_ms if limit_ms is None else limit_ms
        arguments.check_function("question", question)
        arguments.check_duration("limit_ms", limit_ms)
        arguments.check_duration("every_ms", every_ms)
        if call is not None and call.kind not in _PENDING:
            # Progress does not extend this call's timeout. Give up early enough to report what was missing.
            limit_ms = min(limit_ms, call.timeout_ms * 3 // 4)
        return poll_until_true(
            question,
            limit_ms=limit_ms,
            every_ms=max(every_ms, 0),
            pause=_sleep if call is None else call.pause,
            still_busy=self.still_busy,
            busy_every_ms=timeout_ms // BUSY_PER_TIMEOUT,
            is_advancing=lambda: awaits_start and self.server_health.is_loading,
        )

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
    ) -> ManagedProcess:
        run_as = replace(_run_as(user, group, limits, host_name), privileged_ports=bool(privileged_ports))
        run, printed = self._run, self._resource_log.printed_bytes()
        wrapper = self._limits.command_prefix() if self._limits is not None else ()
        with open(self._outputs.logs.open_output(self.id), "wb") as log:
            process = self._spawn(words, folder, environment, log.fileno(), run_as, wrapper)
        if essential:
            self._watch(process, run, printed)
        self._reap_abandoned()
        return process.lend()

    def need_process(self, process: Process) -> None:
        self._watch(self._processes[process.pid], self._run, self._resource_log.printed_bytes())

    def hand_over_processes(self, successor: object) -> bool:
        if not isinstance(successor, ResourceHandle) or successor is self or successor.spec.group != self.spec.group:
            return False
        with self._gate.lock:
            may_run = self._gate.valid(successor._permit) and not (self.suspended or successor.suspended)
            if not may_run or not self._cgroups.retag(self.id, successor.id):
                return False
            successor.has_spawned = True
        essential, self._essential = self._essential, []
        with self._lock:
            servers = {pid: process for pid, process in self._processes.items() if process not in self._commands}
            self._processes = {pid: process for pid, process in self._processes.items() if pid not in servers}
        with successor._lock:
            successor._processes.update(servers)
        self._cgroups.move_members(self.id, successor.id)
        for process, _ in essential:
            self.unwatch_fd(process.pidfd)
            successor._watch(process, successor._run, 0)
        return True

    def _watch(self, process: ManagedProcess, run: int, printed: int) -> None:
        """Treat the exit of the process as a failure of this run.

        ``printed`` is the position in the resource's output at which that of the process, and usually its error
        message, begins.
        """

        def ended() -> None:
            self.unwatch_fd(process.pidfd)
            self._sink.failed(self.id, run, self._record_exit(process, run, printed))

        self._essential.append((process, printed))
        self.watch_fd(process.pidfd, ended)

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
    ) -> FinishedCommand:
        arguments.check_duration("limit_ms", limit_ms)
        run_as = _run_as(user, group, limits, host_name)
        spool = self._outputs.for_command()
        with open(without_abort(spool.open), "wb") as output:
            process = self._spawn(words, folder, environment, output.fileno(), run_as)
        try:
            with self._lock:
                self._commands[process] = self._pool.current()
            status = process.wait(limit_ms)
            if status is None:
                message = f"{words[0]} {NOT_FINISHED} {limit_ms} ms and was killed"
                raise ClusterError("command-stuck", message, retryable=True)
        finally:
            self._end_command(process)
        tail, _ = spool.recent()
        return FinishedCommand(status=status, output=decoded_tail(tail, OUTPUT_BYTES_MAX).strip())

    def last_output(self, limit_bytes: int = LAST_OUTPUT_BYTES) -> str:
        return self._resource_log.last_output(limit_bytes, self._printed_before_run)

    def stop_left_ms(self, after_failure_ms: int | None = None, *, timeout_ms: int | None = None) -> int:
        limit_ms, call = self.pending_timeout_ms if timeout_ms is None else timeout_ms, self._pool.current()
        arguments.check_duration("timeout_ms", limit_ms)
        if after_failure_ms is not None:
            arguments.check_duration("after_failure_ms", after_failure_ms)
        if call is not None and call.kind is CallKind.OFFLINE and self.reason.is_planned:
            call.timeout_ms = limit_ms + KILL_MARGIN_MS
        else:
            limit_ms = min(
                self.pending_timeout_ms * 3 // 4, limit_ms, limit_ms if after_failure_ms is None else after_failure_ms
            )
        elapsed_ms = 0 if self.stop_began_ms is None else monotonic_ms() - self.stop_began_ms
        return max(limit_ms - elapsed_ms, min(limit_ms, STOP_STEP_MS_MIN))

    def report_kill(self, why: str) -> None:
        text, call = notice_text(why) or "it did not stop", self._pool.current()
        self.log_warning(f"it is killed: {text}")
        # A start may have to stop a service that was already running.
        is_starting = call is not None and call.kind is CallKind.ONLINE
        if self.reason.is_planned and not is_starting and self._killed_in_run != self._run:
            self._killed_in_run = self._run
            self._sink.noticed(WarningChanged(resource=self.id, key=KILLED_KEY, text=text))

    def stop_processes(self, grace_ms: int) -> None:
        arguments.check_duration("grace_ms", grace_ms)
        tree = self._tree()
        for process in living(tree):
            pidfd = send_signal(process, signal.SIGTERM)
            if pidfd is not None:
                os.close(pidfd)
        deadline_ms = monotonic_ms() + grace_ms
        while (found := living(tree)) and (left_ms := deadline_ms - monotonic_ms()) > 0:
            pidfd = send_signal(found[0], 0)
            if pidfd is not None:
                poller = select.poll()
                poller.register(pidfd, select.POLLIN)
                poller.poll(min(left_ms, 60_000))
                os.close(pidfd)
        if found and grace_ms and self.stop_began_ms is not None:
            self.report_kill(f"it was still running after {(monotonic_ms() - self.stop_began_ms) / 1000:.0f} s")
        self.kill_processes(limit_ms=5_000)

    def watch_fd(self, fd: int, handler: Callable[[], None]) -> None:
        if handler is not None:
            arguments.check_function("handler", handler)
            handler = with_failure_limit(handler, lambda: self._abandon_fd(fd))
        number = self._fds[fd] = arguments.descriptor(fd)
        self._sink.watch(self.id, number, handler)
        self._change_limit.pace()

    def unwatch_fd(self, fd: int) -> None:
        if (number := self._fds.pop(fd, None)) is not None:
            self._sink.watch(self.id, number, None)

    def _abandon_fd(self, fd: int) -> None:
        self.unwatch_fd(fd)
        text = "an event handler keeps failing and is no longer called. See the service log, then restart the resource"
        self.raise_warning("event-handler", text)

    def remember(self, record: Mapping[str, Any]) -> None:
        record = arguments.undo_record(record)
        with self._gate.lock:
            if not self._may_start():
                raise ClusterError(
                    "not-permitted", f"the resource {self.name!r} is being stopped and may not create anything"
                )
            self._undo_log.write(UndoRecord(resource=self.id, type=self.spec.type, made=record))

    def forget(self) -> None:
        self._undo_log.erase(self.id)

    # --- Helpers ------------------------------------------------------------------------------------------------------

    def _declare_secrets(self, latest: ResourceSpec) -> None:
        """Have the latest secrets masked, and those with which the resource was started."""
        marked = {*self.spec.secret_names, *latest.secret_names}
        names = (latest.name, latest.base_name, latest.group_name, latest.node_name)
        properties = (masking.Properties(spec.private, marked, names) for spec in (self.spec, latest))
        masking.know_properties(self.id, *properties)

    def _bag(self, spec: ResourceSpec) -> PropertyBag:
        return PropertyBag(spec.private, self._property_changed)

    def _property_changed(self, name: str, value: PropertyValue | None) -> None:
        self._sink.property_changed(self.id, name, value)
        self._change_limit.pace()

    def _log(self, level: LogLevel, text: str) -> None:
        if not self._log_limit.allows():
            self._dropped_lines += 1
            return
        dropped, self._dropped_lines = self._dropped_lines, 0
        note = f" ({dropped} earlier lines were dropped because the resource logs too fast)" if dropped else ""
        self._sink.logged(self.id, level, plain_text(text) + note)

    def _progress(self, checkpoint: int) -> None:
        if self._progress_limit.allows():
            self._sink.progressed(self.id, f"checkpoint {plain_text(checkpoint)}")

    def _may_start(self) -> bool:
        """Return whether the calling thread may start something. The caller must hold the start gate's lock."""
        call = self._pool.current()
        if _is_stopping(call):
            return True
        return (call is None or not call.aborted) and self._gate.valid(self._permit)

    def _spawn(
        self,
        words: Sequence[str],
        directory: str,
        environment: Mapping[str, str] | None,
        output: int,
        run_as: RunAs,
        wrapper: Sequence[str] = (),
    ) -> ManagedProcess:
        if isinstance(words, str) or not words:
            raise ClusterError("bad-command", f"a command must be a list of arguments, not {words!r}")
        call = self._pool.current()
        stopping = _is_stopping(call)
        aborted = call.aborted if call is not None else False
        self.has_spawned = True
        request = SpawnRequest(
            resource=self.id,
            argv=[arguments.system_text("each argument of a command", str(word)) for word in words],
            directory=arguments.system_text("folder", directory),
            environment=self._environment(environment, run_as),
            output=output,
            run_as=run_as,
            wrapper=wrapper,
            allowed=lambda: stopping or (not aborted and self._gate.valid(self._permit)),
        )
        return self._spawner.spawn(request, self._track)

    def _track(self, process: ManagedProcess) -> None:
        with self._lock:
            self._processes[process.pid] = process

    def _end_command(self, process: ManagedProcess) -> None:
        """Reap a command. If it is still running, kill it with its session, but not the daemons that have left the
        session.
        """
        with self._lock:
            self._commands.pop(process, None)
        if process.ended is None:
            kill_all(tree_of(lambda: (process.pid,)), limit_ms=1_000)
        self._reap(process)

    def _reap_abandoned(self) -> None:
        """Reap finished helpers such as backups, which would otherwise keep a pid and a descriptor each."""
        with self._lock:
            abandoned = [process for process in self._processes.values() if process.is_abandoned]
        if not abandoned:
            return
        sessions = {process.session for process in list_processes().values() if not process.dead}
        for process in abandoned:
            if process.pid not in sessions and process.pidfd not in self._fds:
                self._reap(process)

    def _reap(self, process: ManagedProcess) -> None:
        """Reap a process and stop tracking it, unless it is still running."""

        def reap() -> None:
            with self._lock:
                if process.reap():
                    self._processes.pop(process.pid, None)

        # The pid and the descriptor may be reused at once, so an abort must not leave either of them recorded.
        without_abort(reap)

    def _environment(self, more: Mapping[str, str] | None, run_as: RunAs) -> dict[str, str]:
        environment = {**run_as.environment(), **arguments.environment(more or {})}
        environment[RESOURCE_MARKER] = self.id
        environment[RUN_MARKER] = str(self._run_dir)
        environment["CLUSSVC_NODE"] = self.spec.node_name
        environment["CLUSSVC_INSTANCE"] = str(self.spec.instance or "")
        if name := run_as.host_name or self.spec.network_name:
            environment["HOSTNAME"] = environment["COMPUTERNAME"] = name
        return environment

    def _tree(self) -> ProcessSelector:
        # The resource id alone is not enough: several nodes of a test cluster may share one machine.
        markers = f"{RESOURCE_MARKER}={self.id}", f"{RUN_MARKER}={self._run_dir}"
        return tree_of(self._roots, *markers, origin=self._origin)

    def _roots(self) -> set[int]:
        call = self.call
        forked = call.forked() if call is not None and not call.finished.is_set() else set()
        with self._lock:
            adopted = {pid for pid, started in self._adopted.items() if started_at(pid) == started}
        return self.tracked() | adopted | forked


def _run_as(user: str | int, group: str | int, limits: Mapping[str, int | str] | None, host_name: str) -> RunAs:
    if limits and not hasattr(limits, "items"):
        raise arguments.wrong("limits", limits, "a dict")
    host_name = arguments.system_text("host_name", host_name or "")
    return RunAs(user=user, group=group, limits=limits or {}, host_name=host_name)


def _is_stopping(call: Call | None) -> bool:
    """Return whether the call stops or suspends its resource, so that it needs no permit."""
    return call is not None and (call.kind in _STOPPING or (call.kind is CallKind.SUSPEND and not call.aborted))


def _sleep(pause_ms: int) -> None:
    time.sleep(pause_ms / 1000)
