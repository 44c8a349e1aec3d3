"""Resource handle: the ``Resource`` object through which a resource type or script acts.

Everything that a type creates goes through the handle, so that it can be stopped whatever the type does. Starting a
process and writing an undo record are refused while the resource is being stopped; the check and the stop take the same
lock. Calls that stop something (offline, terminate, close, suspend) may run commands at any time; the processes that
these leave behind are killed.

A *run* lasts from one start of the resource until it stops or fails. Runs are numbered.

The handle itself holds the specification and the properties, and computes timeouts. The other modules of this package
hold the rest of its state.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, Final

from clussvc.model.errors import ClusterError
from clussvc.model.facts.resources.causes import WorkerEnded
from clussvc.model.facts.resources.details import RestartPending
from clussvc.model.ids import ResourceId
from clussvc.model.monitor_messages import (
    RESTART_PENDING_KEY,
    SERVING_LEVEL,
    LogLevel,
    ReloadFailed,
    ResourceSpec,
    StateFolderSpec,
)
from clussvc.model.resources.replicas import ReplicaStatus, WalPosition
from clussvc.model.resources.server_tls import ServerIdentity
from clussvc.model.resources.stops import with_time_advice
from clussvc.model.resources.traits import DISK_KIND
from clussvc.model.states import StateChangeReason
from clussvc.model.waits import Waits
from clussvc.monitor.calls.health import ServerHealth
from clussvc.monitor.calls.pool import Call, CallKind, CallPool
from clussvc.monitor.failsafe.deadman import StartGate
from clussvc.monitor.failsafe.undo_log import UndoLog, UndoRecord
from clussvc.monitor.handle.exits import LAST_OUTPUT_BYTES, ExitWatch
from clussvc.monitor.handle.hosting import Hosting
from clussvc.monitor.handle.launcher import Launcher, checked_run_as
from clussvc.monitor.handle.limits import ProcessLimits
from clussvc.monitor.handle.permit import RunPermit
from clussvc.monitor.handle.processes import ResourceProcesses
from clussvc.monitor.handle.renames import Renames
from clussvc.monitor.handle.reporter import Reporter
from clussvc.monitor.handle.serving import ServingReporter
from clussvc.monitor.handle.sink import HandleSink
from clussvc.monitor.handle.watched_fds import WatchedFds
from clussvc.monitor.isolation import arguments
from clussvc.monitor.notices import NoticeLimiter, notice_text
from clussvc.monitor.process.cgroups import MonitorCgroups
from clussvc.monitor.process.outputs import Outputs
from clussvc.monitor.process.spawner import ManagedProcess, Spawner
from clussvc.monitor.wait import WaitPlan, wait_until
from clussvc.plugin.sdk.finished_command import FinishedCommand
from clussvc.plugin.sdk.property_bag import PropertyBag
from clussvc.plugin.sdk.provider import ProviderHandle, provider_in, providers_in
from clussvc.plugin.types.base import Copies, LocalCopy, Process
from clussvc.plugin.types.certificates import ServerCertificate
from clussvc.system import cancellation, masking
from clussvc.system.process.load import is_patient, starved_ms
from clussvc.system.syscalls import monotonic_ms

BUSY_PER_TIMEOUT: Final = 4
"""How many progress reports a waiting resource sends per pending timeout."""
STOP_STEP_MS_MIN: Final = 1_000
"""What ``stop_left_ms`` grants the last steps of a stop whose time is used up."""
KILL_MARGIN_MS: Final = 10_000
"""Time beyond the pending timeout in which a type that uses ``stop_left_ms`` kills its service and cleans up."""
HOSTS_MAX: Final = 100
"""A replica's certificate keeps former names and addresses only up to this total."""


_PENDING: Final = frozenset({CallKind.ONLINE, CallKind.OFFLINE})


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
        self._run_dir = run_folder
        self._sink = sink
        self._gate = gate
        self._pool = pool
        self._undo_log = undo_log
        self._cgroups = cgroups
        self._resource_log = outputs.logs.log_of(spec.resource)
        self._printed_before_run = 0
        self.is_waiting = False
        """Whether the start of this run has reported that it only waits."""
        self.stop_began_ms: int | None = None
        self._starved_before_stop_ms = 0
        """When ``offline`` was called in this run, on the monotonic clock."""
        self.replica_name = ""
        """The replica that this run has looked up in order to promote it."""
        self.call: Call | None = None
        """The current call, set by the monitor. Processes forked by its thread belong to the resource."""
        self.reason = StateChangeReason.UNKNOWN
        self.suspended = False
        self.suspend_by_ms = 0
        """The deadline of the suspension in progress, on the monotonic clock."""
        self._current_providers = spec.providers
        self.hosted: Hosting | None = None
        """The workers of the present instance; None for a built-in type."""
        self.worker_memory: object = None
        """What one worker of the resource leaves to the next."""
        self._outputs = outputs

        self._permit = RunPermit(gate, pool)
        self._reporter = Reporter(self.id, sink)
        self._notices = NoticeLimiter(self.id, sink.noticed, self._reporter.log)
        self._serving = ServingReporter(self.id, sink.noticed)
        self._fds = WatchedFds(partial(sink.watch, self.id), self.raise_warning)
        self._limits = ProcessLimits(self.id, cgroups)
        self._processes = ResourceProcesses(
            self.id, run_dir=run_folder, cgroups=cgroups, pool=pool, fds=self._fds, entry_point_call=lambda: self.call
        )
        self._exits = ExitWatch(
            self.id,
            sink=sink,
            fds=self._fds,
            limits=self._limits,
            resource_log=self._resource_log,
            has_command_line=lambda: "CommandLine" in self.properties,
        )
        self._launcher = Launcher(
            run_dir=run_folder,
            spawner=spawner,
            outputs=outputs,
            permit=self._permit,
            processes=self._processes,
            limits=self._limits,
        )
        self.server_health = ServerHealth(self, self._processes.living_pids)
        self.properties: PropertyBag = self._bag(spec)
        self._renames = Renames()
        self.server_identity: ServerIdentity | None = None
        self.apply_live_settings(spec)

    # --- Used by the monitor ------------------------------------------------------------------------------------------

    def begin_run(self, spec: ResourceSpec, permit: int, reason: StateChangeReason) -> None:
        """Begin a new run with the current properties. Things may be started under ``permit``."""
        self.spec = spec
        self._current_providers = spec.providers
        self.properties = self._bag(spec)
        self.reason = reason
        self._reporter.begin_run()
        self.stop_began_ms = None
        self._limits.begin_run()
        self.is_waiting = False
        self._printed_before_run = self._resource_log.printed_bytes()
        self._notices.begin_run()
        self._serving.begin_run()
        self.server_health.clear()
        self.suspended = False
        self.replica_name = ""
        self._exits.begin_run()
        self._permit.begin_run(permit)

    @property
    def run_number(self) -> int:
        """The number of the current run, which identifies stale failure reports."""
        return self._permit.run_number

    @property
    def in_run(self) -> bool:
        """Whether a run has begun and not ended. A suspension does not end it."""
        return self._permit.in_run

    @property
    def has_spawned(self) -> bool:
        """Whether this handle has ever started or taken over a process."""
        return self._processes.has_spawned

    @property
    def exited_in_run(self) -> int:
        """The number of the latest run in which an essential process exited or crashed, and was not killed."""
        return self._exits.exited_in_run

    @exited_in_run.setter
    def exited_in_run(self, run: int) -> None:
        self._exits.exited_in_run = run

    def continue_run(self, permit: int) -> None:
        """Continue a suspended run under a new permit."""
        self._permit.continue_run(permit)

    def end_suspension(self) -> bool:
        """Clear ``suspended`` after a resume. Returns False if a terminate-all has begun meanwhile."""
        with self._gate.lock:
            if self._permit.is_valid():
                self.suspended = False
            return not self.suspended

    def describe_exit(self) -> str:
        """Describe the exit of an essential process of this run; empty if all of them are alive."""
        return self._exits.describe_exit()

    def explain_failure(self) -> str:
        """Like ``describe_exit``, for a health check that has noticed the exit before its watcher."""
        return self._exits.explain_failure(self.run_number)

    def kill_command_of(self, call: Call) -> None:
        """Kill the command for which an aborted call is waiting, so that the call returns."""
        self._processes.kill_command_of(call)

    def interrupt_command_of(self, call: Call) -> bool:
        """Send SIGTERM to the command for which a call is waiting, but not to its children. Return whether it waits."""
        return self._processes.interrupt_command_of(call)

    def kill_given_up(self) -> None:
        """Kill the worker if it still has a call that was given up. This precedes the report of a stop."""
        if self.hosted is not None:
            self.hosted.kill_given_up()

    def end_run(self) -> None:
        """Refuse all further starts."""
        self._permit.end_run()

    def renew(self, spec: ResourceSpec) -> None:
        """Apply changed properties while the resource is not running."""
        self.reason = StateChangeReason.UNKNOWN
        self.spec = spec
        self.properties = self._bag(spec)

    def apply_live_settings(self, spec: ResourceSpec) -> None:
        """Apply the settings that take effect immediately, even while running. The next call uses the new timeout."""
        self.properties.receive(spec.private)
        self._renames.receive(spec, self.properties)
        self._declare_secrets(spec)
        self.mirror = spec.mirror
        self.excluded_nodes = dict(spec.excluded_nodes)
        self.down_nodes = frozenset(spec.down_nodes)
        self.primary_address = spec.primary_address
        self._update_identity(spec)
        # A provider that keeps running still has the values with which it started.
        known = {provider.name: provider for provider in self._current_providers}
        self._current_providers = tuple(known.get(provider.name, provider) for provider in spec.providers)
        self.journey = spec.journey
        self.preparations = spec.preparations
        self._pending_timeout_ms = spec.pending_timeout_ms
        self._level = spec.level
        self._reporter.send_disk_protection(spec.level)

    def _update_identity(self, spec: ResourceSpec) -> None:
        """Keep the former hosts during a run, because a changed address serves clients until it is restarted."""
        identity, former = spec.server_identity, self.server_identity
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

    def follow_renames(self, spec: ResourceSpec) -> None:
        """Apply the properties that differ only because an object has a new name. They need no reload."""
        if renamed := self._renames.renamed_in(spec, self.properties):
            self.apply_properties(spec, renamed)

    def report_restart_pending(self, spec: ResourceSpec) -> None:
        """Report which changed properties wait for the next start, or that none does any more."""
        if names := self.properties.awaiting_restart(spec.private):
            self._notices.raise_warning(RESTART_PENDING_KEY, RestartPending(properties=tuple(names)))
        else:
            self._notices.clear_warning(RESTART_PENDING_KEY)

    def reload_failed(self, spec: ResourceSpec, changed: Sequence[str], reason: str) -> None:
        """Report that the resource keeps running without these properties of ``spec``."""
        rejected = self.properties.reject(spec.private, changed)
        last_good = {name: self.properties.get(name) for name in changed}
        self._sink.noticed(ReloadFailed(resource=self.id, text=reason, rejected=rejected, last_good=last_good))

    def still_busy(self) -> None:
        """Restart the pending timeout."""
        cancellation.raise_if_aborted()
        self._reporter.still_busy()

    def plan_wait(self, limit_ms: int | None) -> WaitPlan:
        """Return the limits of a ``wait_until``."""
        call = self._pool.current()
        awaits_start = limit_ms is None and call is not None and call.kind is CallKind.ONLINE
        limit_ms = self.pending_timeout_ms if limit_ms is None else limit_ms
        arguments.check_duration("limit_ms", limit_ms)
        if call is not None and call.kind not in _PENDING:
            # Progress does not extend this call's timeout. Give up early enough to report what was missing.
            limit_ms = min(limit_ms, call.timeout_ms * 3 // 4)
        busy_every_ms = self.pending_timeout_ms // BUSY_PER_TIMEOUT
        return WaitPlan(
            limit_ms=limit_ms, busy_every_ms=busy_every_ms, awaits_start=awaits_start, is_patient=is_patient()
        )

    def pause(self, pause_ms: int) -> None:
        """Sleep between two rounds of a ``wait_until``."""
        cancellation.sleep(pause_ms / 1000)

    def is_loading(self) -> bool:
        """Return whether the server is loading its data, and makes progress."""
        return self.server_health.is_loading

    def open_output(self) -> int:
        """Return a descriptor that writes to the resource's log, which the caller must close. Raises OSError."""
        return self._outputs.logs.open_output(self.id)

    def report_thread_death(self, name: str, error: str) -> None:
        """Warn that an exception has ended a thread. The health checks decide whether the resource has failed."""
        text = f"its thread {name!r} ended with {error}"
        if self.in_run:
            self.raise_warning("thread-ended", text)
        else:
            self.log_warning(text)

    def report_worker_exit(self, cause: WorkerEnded) -> None:
        """Fail the run. A crash counts towards a crash loop, as that of a program does. Never blocks."""
        if not cause.was_aborted:
            self.exited_in_run = self.run_number
        self._sink.failed(self.id, self.run_number, cause)

    def kill_processes(self, limit_ms: int) -> tuple[int, ...]:
        """Kill the whole process tree and reap it. Returns the pids that could not be killed, normally none."""
        return self._processes.kill(limit_ms, is_rundown=self.reason is StateChangeReason.RUNDOWN)

    def wait_for_exits(self) -> None:
        """Wait until the processes that were killed earlier have closed their ports and files."""
        self._processes.wait_for_exits()

    def reap_exited(self) -> None:
        """Reap exited processes. Do not call this while the resource still needs to notice their exit."""
        self._processes.reap_exited()

    def adopt(self, pids: set[int]) -> None:
        """Record processes that belong to the resource although they were not started through the handle."""
        self._processes.adopt(pids)

    def living_pids(self) -> Iterable[int]:
        """Return the pids of all processes of the resource."""
        return self._processes.living_pids()

    def tracked(self) -> set[int]:
        """Return the pids that only this handle may reap."""
        return self._processes.tracked()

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
    def mount_points(self) -> tuple[str, ...]:
        disks = (disk.properties.get("MountPoint") for disk in self.providers(DISK_KIND))
        return (*(str(point) for point in disks if point), *self.spec.implied_mounts)

    @property
    def state_folders(self) -> tuple[StateFolderSpec, ...]:
        return self.spec.state_folders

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
            permitted = self._permit.is_valid()
        return permitted and self._sink.lease_runs()

    @property
    def release_budget_ms(self) -> int:
        return self._sink.release_budget_ms()

    @property
    def waits(self) -> Waits:
        return self._sink.waits()

    @property
    def common_time_ms(self) -> int:
        return self._sink.common_time_ms()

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
        self._reporter.log(LogLevel.INFORMATION, text)

    def log_warning(self, text: str) -> None:
        self._reporter.log(LogLevel.WARNING, text)

    def log_error(self, text: str) -> None:
        self._reporter.log(LogLevel.ERROR, text)

    def log_output(self, text: str) -> None:
        self._resource_log.add("output", f"{text}\n")

    def raise_warning(self, key: str, text: str) -> None:
        if self._notices.raise_warning(key, text):
            self._reporter.pace()

    def clear_warning(self, key: str) -> None:
        self._notices.clear_warning(key)

    def clear_lasting_warning(self, key: str) -> None:
        """Withdraw a warning even if this run has not raised it."""
        self._notices.clear_lasting_warning(key)

    def report_serving(self, key: str, problem: str, *, at_least_ms: int = 0, at_most_ms: int | None = None) -> None:
        at_least_ms = arguments.age_ms("at_least_ms", at_least_ms)
        at_most_ms = None if at_most_ms is None else arguments.age_ms("at_most_ms", at_most_ms)
        if self._level >= SERVING_LEVEL and self._serving.observe(key, problem, at_least_ms, at_most_ms):
            self._reporter.pace()

    def report_disk_protection(self, protected: bool) -> None:
        self._reporter.note_disk_protection(protected)
        self._reporter.send_disk_protection(self.spec.level)

    def report_health(self, state: str, answer: str, *, limit_ms: int | None = None) -> bool:
        if limit_ms is not None:
            arguments.check_duration("limit_ms", limit_ms)
        call = self._pool.current()
        is_starting = call is not None and call.kind is CallKind.ONLINE
        return self.server_health.report(state, answer, limit_ms=limit_ms, is_starting=is_starting)

    def report_event(self, text: str, *, error: bool = False) -> None:
        self._notices.report_event(text, error=bool(error))

    def report_progress(self, checkpoint: int) -> None:
        cancellation.raise_if_aborted()
        self._reporter.report_progress(checkpoint)

    def report_drained(self) -> None:
        self._reporter.report_drained()

    def report_waiting(self, subject: str) -> None:
        cancellation.raise_if_aborted()
        self.is_waiting = True
        self._reporter.report_waiting(subject)

    def limit_processes(self, *, memory_bytes: int = 0, cpu_percent: int = 0) -> None:
        limits = self._limits.create()
        self._processes.has_spawned = True  # The termination then removes the cgroups.
        limits.apply(memory_bytes, cpu_percent)

    def other_group_of(self, pid: int) -> str:
        if not isinstance(pid, int) or not 0 < pid < 2**31:
            raise arguments.wrong("pid", pid, "a process id")
        return self._sink.other_group_of(self.id, pid)

    def report_memory_kills(self) -> None:
        if not self._limits.are_set or self.describe_exit():
            return
        kills = self._limits.take_memory_kills()
        if kills > 0:
            self.report_event(f"{kills} of its processes ran out of memory (MemoryLimit) and were killed", error=True)

    def failed(self, why: str) -> None:
        cancellation.raise_if_aborted()
        self._reporter.report_failure(self.run_number, why)

    def provider(self, type_name: str) -> ProviderHandle:
        return provider_in(self.spec, type_name)

    def providers(self, type_name: str) -> tuple[ProviderHandle, ...]:
        return providers_in(self.spec, type_name)

    def current_providers(self, type_name: str) -> tuple[ProviderHandle, ...]:
        return providers_in(replace(self.spec, providers=self._current_providers), type_name)

    def tell_copies(
        self, nodes: Iterable[str] | None, *, term: int = 0, timeline: int = 0, read_quorum: int = 0
    ) -> Copies:
        cancellation.raise_if_aborted()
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
        self._reporter.report_standings(standings, position, term)

    def local_copy(self, name: str) -> LocalCopy:
        self.replica_name = arguments.system_text("name", name)
        return self._sink.local_copy(self.replica_name)

    def wait_until[T](
        self,
        question: Callable[[], T],
        *,
        limit_ms: int | None = None,
        every_ms: int = 100,
        retry_on: tuple[type[Exception], ...] | None = None,
    ) -> T:
        return wait_until(self, question, limit_ms, every_ms, retry_on)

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
        run_as = replace(checked_run_as(user, group, limits, host_name), privileged_ports=bool(privileged_ports))
        run = self.run_number
        printed = self._resource_log.printed_bytes()
        process = self._launcher.start(self.spec, words, folder, environment, run_as)
        if essential:
            self._exits.watch(process, run, printed)
        self._processes.reap_abandoned()
        return process.lend()

    def need_process(self, process: Process) -> None:
        self._exits.watch(self._processes.with_pid(process.pid), self.run_number, self._resource_log.printed_bytes())

    def hand_over_processes(self, successor: object) -> bool:
        if not isinstance(successor, ResourceHandle) or successor is self or successor.spec.group != self.spec.group:
            return False
        with self._gate.lock:
            may_run = successor._permit.is_valid() and not (self.suspended or successor.suspended)
            if not may_run or not self._cgroups.retag(self.id, successor.id):
                return False
            successor._processes.has_spawned = True
        essential = self._exits.take_essential()
        self._processes.move_to(successor._processes)
        for process in essential:
            self._fds.unwatch(process.pidfd)
            successor._exits.watch(process, successor.run_number, 0)
        return True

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
        run_as = checked_run_as(user, group, limits, host_name)
        return self._launcher.run(self.spec, words, folder, environment, run_as, limit_ms)

    def last_output(self, limit_bytes: int = LAST_OUTPUT_BYTES) -> str:
        return self._resource_log.last_output(limit_bytes, self._printed_before_run)

    def begin_stop(self) -> None:
        """Start the clock of ``stop_left_ms``."""
        self.stop_began_ms = monotonic_ms()
        self._starved_before_stop_ms = starved_ms()

    def _stop_elapsed_ms(self) -> int:
        if self.stop_began_ms is None:
            return 0
        lost_ms = starved_ms() - self._starved_before_stop_ms if is_patient() else 0
        return max(monotonic_ms() - self.stop_began_ms - lost_ms, 0)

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
        return max(limit_ms - self._stop_elapsed_ms(), min(limit_ms, STOP_STEP_MS_MIN))

    def report_kill(self, why: str) -> None:
        text, call = notice_text(why) or "it did not stop", self._pool.current()
        self.log_warning(f"it is killed: {text}")
        # A start may have to stop a service that was already running.
        is_starting = call is not None and call.kind is CallKind.ONLINE
        if self.reason.is_planned and not is_starting:
            self._reporter.report_kill(self.run_number, text)

    def stop_processes(self, grace_ms: int) -> None:
        cancellation.raise_if_aborted()
        arguments.check_duration("grace_ms", grace_ms)
        has_exited = self._processes.terminate(grace_ms)
        if not has_exited and grace_ms and self.stop_began_ms is not None:
            reason = f"it had not exited after {(monotonic_ms() - self.stop_began_ms) / 1000:.0f} s"
            limit = "PendingTimeout" if self.properties.get("StopTimeout") is None else "StopTimeout"
            self.report_kill(with_time_advice(reason, limit))
        self.kill_processes(limit_ms=5_000)

    def watch_fd(self, fd: int, handler: Callable[[], None]) -> None:
        self._fds.watch(fd, handler)

    def unwatch_fd(self, fd: int) -> None:
        self._fds.unwatch(fd)

    def remember(self, record: Mapping[str, Any]) -> None:
        cancellation.raise_if_aborted()
        record = arguments.undo_record(record)
        with self._gate.lock:
            if not self._permit.may_start():
                raise ClusterError(
                    "not-permitted", f"the resource {self.name!r} is being stopped and may not create anything"
                )
            self._undo_log.write(UndoRecord(resource=self.id, type=self.spec.type, made=record))

    def forget(self) -> None:
        cancellation.raise_if_aborted()
        self._undo_log.erase(self.id)

    # --- Helpers ------------------------------------------------------------------------------------------------------

    def _declare_secrets(self, latest: ResourceSpec) -> None:
        """Have the latest secrets masked, and those with which the resource was started."""
        marked = {*self.spec.secret_names, *latest.secret_names}
        names = (latest.name, latest.base_name, latest.group_name, latest.node_name)
        properties = (masking.Properties(spec.private, marked, names) for spec in (self.spec, latest))
        masking.know_properties(self.id, *properties)

    def _bag(self, spec: ResourceSpec) -> PropertyBag:
        return PropertyBag(spec.private, self._reporter.report_property)
