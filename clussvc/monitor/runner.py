"""Resource monitor: executes the service's commands and detects resource failures. It makes no policy decisions.

One thread, the main loop (``main_loop``), owns the resource states and never blocks. It receives commands
(``service_link``), validates them (``commands``), updates the states (``state_table``), detects timeouts
(``calls.timeouts``) and watches descriptors (``fd_watcher``). Entry points run in a pool of threads
(``calls.pool``), which pass those of scripts and packages on to worker processes (``workers``). Polls are
timed by ``poll_schedule``. The deadman and each terminate-all (``failsafe``) have their own threads. All of
these only post callbacks to the main loop.

  =============  =====================================================================================
  state          transitions
  =============  =====================================================================================
  Offline        BringOnline: close the old instance, create and open a new one, online, is_alive -> Online
  Online Pend.   no progress for pending_timeout -> terminated, then Failed; a failure -> Failed at once
  Online Pend.   a planned TakeOffline: see ``calls.interrupted_start`` -> Offline
  Online         looks_alive false -> is_alive; is_alive false, a process exits, failed() -> Failed
  any            TakeOffline: offline, then kill what is left -> Offline; an error or timeout -> terminate
  any            TerminateResource: abort the call, terminate, kill processes, undo records -> Offline
  Online         the lease expires: suspended with its group if possible; the state stays Online
  (suspended)    ResumeResource -> Online or Failed; the time limit or any other command -> terminate
  any other      the lease expires or the service is gone: terminate everything; if an online call
                 hangs, exit the process, since only that stops it for certain
  =============  =====================================================================================

Invariants:

* Nothing starts without a lease, under an epoch older than the newest one seen for the group, or between a lease expiry
  and the service's acknowledgement of it.
* Only one entry point of a resource runs at a time, apart from terminate and an aborted start or health check.
* The processes of a suspended resource are thawed only by ResumeResource, under the same conditions as a start.
* A call that times out puts its resource into *hang mode*. Requests are refused until the call returns, and whatever it
  did meanwhile is then undone. A call in a worker returns at once, because the worker is killed.
"""

from __future__ import annotations

import os
import signal
import socket
import sys
import threading
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from typing import Final, assert_never

from clussvc.model.errors import ClusterError
from clussvc.model.ids import ResourceId
from clussvc.model.monitor_messages import (
    BringOnline,
    CloseResource,
    CrashCleanupFinished,
    LeaseExtended,
    LoadTypes,
    LogLevel,
    MonitorCommand,
    MonitorReport,
    MonitorStarted,
    NetworkHealed,
    OpenResource,
    PropertyChanged,
    PropertyValue,
    ReplicaStatusReported,
    ResourceLogged,
    ResourceNotice,
    ResourceReported,
    ResourceSpec,
    ResumeResource,
    ServingChanged,
    SyncSetAnswered,
    SyncSetRequested,
    TakeOffline,
    TerminateEverything,
    TerminateResource,
)
from clussvc.model.resources.replicas import ReplicaStatus, WalPosition
from clussvc.model.resources.server_tls import ServerIdentity
from clussvc.model.service_log.resource_logs import LineKind
from clussvc.model.states import ResourceState
from clussvc.model.waits import Waits
from clussvc.monitor.calls.pool import STARTS_AT_ONCE, Call, CallKind, CallOutcome, CallPool
from clussvc.monitor.checkpoints import SCAN_INTERVAL_MS, CheckpointManager
from clussvc.monitor.commands import CommandHandler
from clussvc.monitor.entry_points import EntryPoints
from clussvc.monitor.failsafe.crash_cleanup import CrashCleanup
from clussvc.monitor.failsafe.deadman import Deadman, StartGate
from clussvc.monitor.failsafe.self_fence import SelfFenceTimer
from clussvc.monitor.failsafe.started_resources import StartedResources
from clussvc.monitor.failsafe.terminate_requests import Survivors, TerminateRequests
from clussvc.monitor.failsafe.terminator import Terminator
from clussvc.monitor.failsafe.undo_log import UndoLog
from clussvc.monitor.fd_watcher import FdWatcher
from clussvc.monitor.handle.resource_handle import ResourceHandle
from clussvc.monitor.handle.sink import HandleSink
from clussvc.monitor.isolation import threads
from clussvc.monitor.local_replica import RunningReplica
from clussvc.monitor.main_loop import MainLoop
from clussvc.monitor.poll_schedule import PollSchedule
from clussvc.monitor.process.cgroups import MonitorCgroups
from clussvc.monitor.process.outputs import Outputs
from clussvc.monitor.process.owning_groups import other_group_of
from clussvc.monitor.process.reaper import OrphanReaper
from clussvc.monitor.process.spawner import Spawner
from clussvc.monitor.process.tags import ProcessTags
from clussvc.monitor.resource_slot import ResourceSlot
from clussvc.monitor.service_link import BATCH_MS, ServiceLink
from clussvc.monitor.state_table import StateTable
from clussvc.monitor.suspension.resumer import Resumer
from clussvc.monitor.sync_set_client import SyncSetClient
from clussvc.monitor.volumes.local_writes import LocalWrites
from clussvc.monitor.workers.registry import MonitorTypes
from clussvc.monitor.workers.supervisor import WorkerSupervisor
from clussvc.plugin.monitor_link.active_calls import ActiveCalls
from clussvc.plugin.monitor_link.lease_shm import SharedLease
from clussvc.plugin.sdk.catalogue import TypeCatalogue, is_outdated
from clussvc.plugin.types.base import Copies
from clussvc.plugin.types.certificates import ServerCertificate
from clussvc.system.net.expiring_address import RENEWER
from clussvc.system.process.tree import children_of_thread
from clussvc.system.syscalls import become_subreaper, monotonic_ms

FINAL_CHECK_MS: Final = 50
"""Total time for asking all scripts whether their service still runs, before the monitor tells the other nodes that
this node is down (``failsafe.last_will``).
"""
HOUSEKEEPING_MS: Final = 2_000
BUDGET_MS_DEFAULT: Final = 300
"""The release budget until the service has sent one."""
OLD_CODE: Final = "it still runs the code from before its package was changed. Restart or move it"
_LINE_KINDS: Final[dict[LogLevel, LineKind]] = {LogLevel.INFORMATION: "info", LogLevel.WARNING: "warning"}


class ResourceMonitor(HandleSink):
    """A resource monitor with one connection to its service."""

    def __init__(
        self,
        connection: socket.socket,
        run_directory: Path,
        catalogue: TypeCatalogue,
        *,
        fork_server: Sequence[str],
        shared_lease: SharedLease | None = None,
        starts_at_once: int = STARTS_AT_ONCE,
        self_fence: SelfFenceTimer | None = None,
        keys: Callable[[], Sequence[bytes]] = lambda: [b""],
        issue_certificate: Callable[[ServerIdentity], ServerCertificate] | None = None,
    ) -> None:
        """``fork_server`` is the command of that process. ``starts_at_once`` limits concurrent starts
        (:mod:`clussvc.monitor.calls.throttle`). ``self_fence`` is armed for every terminate-all that has a deadline.
        ``keys`` encrypt secret checkpoints.
        """
        self._run_dir = run_directory
        self._issue_certificate = issue_certificate
        self._self_fence = self_fence
        self._loop = MainLoop()
        self._link = ServiceLink(
            connection, self._loop, on_command=self._handle_command, on_lost=self._handle_service_lost
        )
        self._gate = StartGate()
        self._undo_log = UndoLog(run_directory)
        self._started = StartedResources(run_directory)
        tags = ProcessTags()
        self._workers = WorkerSupervisor(fork_server, run_directory, tags)
        self._cgroups = MonitorCgroups(run_directory, tags, self._workers.pids)
        self._pool = CallPool(self._returned, ActiveCalls(run_directory / "calls"), starts_at_once, tags.tag_thread)
        self._types = MonitorTypes(catalogue, self._workers, self._pool, self._run_event_handler)
        self._checkpoints = CheckpointManager(run_directory, self.property_changed, keys)
        self._checkpointed: dict[ResourceId, None] = {}
        """The resources whose checkpoints are scanned. No scan is scheduled while there are none."""
        self._local_writes = LocalWrites()
        self._entry = EntryPoints(
            self._types,
            self._undo_log,
            self._started,
            self._pool,
            self._checkpoints,
            await_crash_cleanup=lambda resource: self._crash_cleanup.await_attempt(resource),
            can_freeze=lambda: not self._cgroups.freezer_problem,
        )
        self._outputs = Outputs(run_directory)
        self._spawner = Spawner(self._gate.lock, tags, self._cgroups.sort_soon)
        self._schedule = PollSchedule(lambda polls: self._loop.post(lambda: self._states.poll_all(polls)))
        self._states = StateTable(
            pool=self._pool,
            entry=self._entry,
            schedule=self._schedule,
            marks=tags,
            report=self._report_and_log,
            is_terminating_all=lambda: self._terminate_requests.in_progress > 0,
            lease_runs=self.lease_runs,
            bring_online=lambda slot, command: self._commands.bring_online(slot, command),
            on_closed=self._forget,
        )
        self._sync_set_client = SyncSetClient(self._send_sync_set_request, self.waits)
        self._fd_watcher = FdWatcher(self._loop, self._states.run_event_handler)
        self._resumer = Resumer(self._states, self._cgroups, self._gate, self.lease_runs)
        self._create_failsafes(shared_lease)
        self._done = False
        self._burst_until_ms = 0
        self._left: Survivors = ()

    def _create_failsafes(self, shared_lease: SharedLease | None) -> None:
        """Create the components that terminate everything, and the command handler that depends on them."""
        self._shared_lease = shared_lease
        self._crash_cleanup = CrashCleanup(self._undo_log, self._types, self._pool, self._report_cleanup)
        terminator = Terminator(
            self._run_dir,
            gate=self._gate,
            pool=self._pool,
            entry=self._entry,
            undo_log=self._undo_log,
            cgroups=self._cgroups,
            crash_cleanup=self._crash_cleanup,
            workers=self._workers,
            slots=lambda: list(self._states.slots.values()),
            log_left=self._log_left,
        )
        self._terminate_requests = TerminateRequests(
            terminator,
            self._states,
            self._loop,
            gate=self._gate,
            crash_cleanup=self._crash_cleanup,
            self_fence=self._self_fence,
            report=self._link.report,
            budget_ms=self.release_budget_ms,
            on_suspended=self._on_suspended,
            lease=shared_lease,
        )
        self._deadman = Deadman(self._terminate_requests.handle_lease_expired, shared_lease)
        self._commands = CommandHandler(
            self._states,
            gate=self._gate,
            deadman=self._deadman,
            terminate_requests=self._terminate_requests,
            crash_cleanup=self._crash_cleanup,
            resumer=self._resumer,
            make_handle=self._make_handle,
            report=self._link.report,
        )

    def _forget(self, slot: ResourceSlot) -> None:
        self._outputs.logs.close(slot.spec.resource)
        self._cgroups.forget_limits(slot.spec.resource)
        self._checkpoints.forget(slot)
        self._local_writes.forget(slot.spec.resource)

    def _make_handle(self, spec: ResourceSpec) -> ResourceHandle:
        self._outputs.logs.open(spec.resource)
        return ResourceHandle(
            spec,
            run_folder=self._run_dir,
            sink=self,
            gate=self._gate,
            spawner=self._spawner,
            pool=self._pool,
            undo_log=self._undo_log,
            cgroups=self._cgroups,
            outputs=self._outputs,
        )

    # --- Lifecycle ----------------------------------------------------------------------------------------------------

    def run(self) -> int:
        """Serve until the service is gone and everything is terminated. Returns 0 if nothing was left running."""
        threads.supervise(
            self._cgroups.tags.owner_of_slack,
            lambda *death: self._loop.post(lambda: self._handle_thread_death(*death)),
        )
        become_subreaper()
        reaper = OrphanReaper(self._outlives_its_children)
        signal.signal(signal.SIGCHLD, lambda *_: self._loop.post(reaper.reap))
        signal.siginterrupt(signal.SIGCHLD, False)
        self._spawner.start()
        self._outputs.start()
        if self._self_fence is not None:
            self._self_fence.start(lambda: self._loop.post(self._exit_if_service_gone), self._running_names)
        self._deadman.start()
        RENEWER.lease_left_ms = self._deadman.left_ms
        self._schedule.start()
        self._schedule.every(HOUSEKEEPING_MS, "housekeeping", lambda: self._loop.post(self._housekeeping))
        self._inherit()
        self._link.start()
        self._link.report(MonitorStarted(pid=os.getpid()))
        # Clean up without waiting for a command: an earlier monitor's leftovers run without a lease, and a stalled
        # service cannot request the cleanup.
        self._terminate_requests.start_in_thread("first", "left by an earlier monitor", lambda _: None, piecemeal=True)
        while not self._done:
            self._loop.run_once(
                min(self._states.calls.next_check_ms, self._resumer.next_check_ms, self._link.batch_due_ms)
            )
            self._resumer.check_limits()
            self._states.calls.check_timeouts()
            self._link.send_batch(expects_more=self._is_in_burst())
        self._schedule.stop()
        return 3 if self._left else 0

    def _inherit(self) -> None:
        """Load the resources that a dead monitor has started. Unless the service opens them, they are closed later."""
        for spec in self._started.all():
            slot = ResourceSlot(spec=spec, handle=self._make_handle(spec), is_inherited=True, want_close=True)
            self._states.slots[spec.resource] = slot

    def _outlives_its_children(self) -> bool:
        is_in_pool = self._pool.current() is not None
        return is_in_pool or self._spawner.is_current_thread() or self._workers.is_current_thread()

    def _run_event_handler(self, resource: ResourceId, handler: Callable[[], None]) -> None:
        def run() -> None:
            self._states.run_event_handler(resource, handler)

        self._loop.post(run)

    def _is_in_burst(self) -> bool:
        """Return whether more resources start or stop than the throttle admits, or the last of them still do."""
        if self._pool.starts_waiting():
            self._burst_until_ms = monotonic_ms() + BATCH_MS
        return bool(self._states.calls) and not self._done and monotonic_ms() < self._burst_until_ms

    def _handle_thread_death(self, owner: ResourceId | None, name: str, error: str) -> None:
        """Crash if a shared thread has died, so that the service replaces the monitor. Otherwise warn about the
        resource, whose health checks decide whether it has failed.
        """
        if owner is None:
            # Without a service, only this process can still fence the machine.
            if not (self._link.gone and self._terminate_requests.can_self_fence):
                raise RuntimeError(f"the shared thread {name!r} ended with {error}")
        elif (slot := self._states.slots.get(owner)) is not None:
            slot.handle.report_thread_death(name, error)

    def terminate_after_crash(self) -> None:
        """Terminate everything after a bug has broken the main loop. The result cannot be reported."""
        self._done = True
        self._terminate_requests.terminate_all("the resource monitor crashed", lambda _: None)

    @property
    def service_died(self) -> bool:
        """True if the service is gone without having stopped this monitor."""
        return self._link.died

    def seems_to_serve(self) -> bool:
        """Return whether a script reports its service as running although everything was terminated.

        Other nodes start the groups as soon as they learn that nothing is left, so the check is worth a brief delay.
        """
        deadline_ms = monotonic_ms() + FINAL_CHECK_MS
        for slot in self._states.slots.values():
            if (left_ms := deadline_ms - monotonic_ms()) <= 0:
                return False
            if slot.epoch and self._entry.seems_to_run(slot, left_ms):
                print(f"{slot.spec.name!r} seems to be still running after it was terminated", file=sys.stderr)
                return True
        return False

    def capture_output(self) -> None:
        """Bound what this process and its children write to monitor.log."""
        self._outputs.capture_standard_streams()

    def kill_workers(self) -> None:
        """Kill the workers, whose threads could otherwise still act."""
        self._workers.kill_workers()

    def stop_workers(self) -> None:
        """Wait until the workers and their server are gone, just before the process exits."""
        self._workers.stop()

    def finish_logs(self) -> None:
        """Store the last lines of the resources just before the process exits."""
        self._outputs.finish()

    def remove_cgroups(self) -> None:
        """Remove the monitor's own cgroups just before the process exits."""
        self._cgroups.leave()

    def _handle_service_lost(self, reason: str) -> None:
        """Terminate everything and exit, because the service is gone."""

        def leave(left: Survivors) -> None:
            self._left = left
            # If something is left, stay alive for self-fencing.
            self._done = not left or not self._terminate_requests.can_self_fence

        # The deadman sets the deadline of a lease that has already expired.
        ends_ms = max(self._deadman.lease_until_ms() or 0, self._deadman.now_ms())
        threading.Thread(
            target=self._terminate_requests.terminate_or_fence,
            args=(ends_ms, f"the service is gone ({reason})", leave),
            name="last",
            daemon=True,
        ).start()

    def _running_names(self) -> list[str]:
        slots = list(self._states.slots.values())
        return [slot.spec.name for slot in slots if slot.state is not ResourceState.OFFLINE]

    def _exit_if_service_gone(self) -> None:
        """Exit if the process has survived self-fencing and there is no service any more."""
        self._done = self._done or self._link.gone

    def _housekeeping(self) -> None:
        self._states.rest_offline_workers()
        orphans = children_of_thread(threading.get_native_id())

        def work() -> None:
            self._cgroups.sort()
            self._cgroups.record_escaped(orphans)
            self._warn_of_old_code()
            self._local_writes.visit_due(list(self._states.slots.values()), monotonic_ms() / 1000)

        self._pool.submit(Call(CallKind.INTERNAL, None, work, HOUSEKEEPING_MS))

    def _warn_of_old_code(self) -> None:
        verdicts: dict[frozenset[tuple[str, int]], bool] = {}
        for slot in list(self._states.slots.values()):
            hosted = slot.handle.hosted
            if hosted is None or not hosted.files or slot.state is not ResourceState.ONLINE:
                continue
            version = frozenset(hosted.files.items())
            if version not in verdicts:
                verdicts[version] = is_outdated(hosted.files)
            if verdicts[version]:
                slot.handle.raise_warning("old-code", OLD_CODE)

    def _on_suspended(self) -> None:
        self._resumer.check_soon()
        self._sync_set_client.abandon_requests()

    def _open(self, spec: ResourceSpec) -> None:
        self._commands.open(spec)
        if spec.checkpoints:
            if not self._checkpointed:
                self._schedule.every(SCAN_INTERVAL_MS, "checkpoints", lambda: self._loop.post(self._scan_checkpoints))
            self._checkpointed[spec.resource] = None

    def _scan_checkpoints(self) -> None:
        known = (self._states.slots.get(each) for each in self._checkpointed)
        slots = [each for each in known if each is not None and self._checkpoints.concerns(each)]
        if self._checkpointed and not slots:
            self._schedule.cancel("checkpoints")
        self._checkpointed = dict.fromkeys(each.spec.resource for each in slots)
        slots = [each for each in slots if each.state is ResourceState.ONLINE and each.termination is None]
        slots = [each for each in slots if not each.handle.suspended]
        if slots:
            self._pool.submit(Call(CallKind.INTERNAL, None, lambda: self._checkpoints.scan(slots), SCAN_INTERVAL_MS))

    # --- Routing of commands and results ------------------------------------------------------------------------------

    def _handle_command(self, command: MonitorCommand) -> None:
        match command:
            case LeaseExtended(until_ms=until_ms):
                self._deadman.extend(until_ms)
            case OpenResource(spec=spec):
                self._open(spec)
            case CloseResource(resource=resource):
                self._commands.close(resource)
            case BringOnline() | TakeOffline() | TerminateResource() | ResumeResource():
                self._commands.change(command)
            case TerminateEverything():
                self._terminate_requests.handle_command(command)
            case NetworkHealed():
                self._commands.announce_again()
            case LoadTypes(names=names):
                threading.Thread(target=self._types.preload, args=(names,), name="preload", daemon=True).start()
            case SyncSetAnswered():
                self._sync_set_client.handle_reply(command)
            case _:
                assert_never(command)

    def _returned(self, call: Call, outcome: CallOutcome) -> None:
        # Waking the loop for each passed health check of a batch would cost more than the checks.
        passed = call.kind is CallKind.POLL and outcome is True
        self._loop.post(lambda: self._states.finish(call, outcome), self._pool.polls_waiting if passed else None)

    def _report_and_log(self, report: MonitorReport) -> None:
        """Send a report of the state table to the service, and add it to the resource's log."""
        if isinstance(report, ResourceReported):
            detail = "" if report.state is ResourceState.ONLINE else report.detail  # That one is for the service.
            self._outputs.logs.log_of(report.resource).mark_state(report.state, detail)
        elif isinstance(report, ResourceLogged):
            self._add_to_log(report.resource, report.level, report.text)
        self._link.report(report)

    def _add_to_log(self, resource: ResourceId, level: LogLevel, text: str) -> None:
        self._outputs.logs.log_of(resource).add(_LINE_KINDS.get(level, "error"), text)

    def _log_left(self, resource: ResourceId, text: str) -> None:
        self.logged(resource, LogLevel.SEVERE, text)

    def _report_cleanup(self, resource: ResourceId, problem: str) -> None:
        """Report the result of a crash cleanup. May be called from any thread."""
        if problem:
            self._log_left(resource, f"its changes cannot be undone: {problem}")
        self._loop.post(lambda: self._link.report(CrashCleanupFinished(resource=resource, trouble=problem)))

    # --- HandleSink (any thread) --------------------------------------------------------------------------------------

    def logged(self, resource: ResourceId, level: LogLevel, text: str) -> None:
        self._add_to_log(resource, level, text)
        self._loop.post(lambda: self._link.report(ResourceLogged(resource=resource, level=level, text=text)))

    def noticed(self, notice: ResourceNotice | ServingChanged) -> None:
        self._loop.post(lambda: self._link.report(notice))

    def other_group_of(self, resource: ResourceId, pid: int) -> str:
        def spec_of(key: ResourceId) -> ResourceSpec | None:
            slot = self._states.slots.get(key)
            return None if slot is None else slot.spec

        return other_group_of(resource, pid, spec_of=spec_of, cgroups=self._cgroups, run_dir=self._run_dir)

    def release_budget_ms(self) -> int:
        return (self._shared_lease.budget_ms if self._shared_lease is not None else 0) or BUDGET_MS_DEFAULT

    def waits(self) -> Waits:
        return self._shared_lease.waits if self._shared_lease is not None else Waits()

    def common_time_ms(self) -> int:
        return self._shared_lease.common_time_ms if self._shared_lease is not None else 0

    def lease_overdue_ms(self) -> int:
        return self._deadman.overdue_ms()

    def lease_runs(self) -> bool:
        return self._deadman.lease_runs()

    def progressed(self, resource: ResourceId, detail: str) -> None:
        call = self._pool.current()
        self._loop.post(lambda: self._states.progressed(resource, detail, call))

    def failed(self, resource: ResourceId, run: int, reason: str) -> None:
        self._loop.post(lambda: self._states.failed(resource, run, reason))

    def property_changed(self, resource: ResourceId, name: str, value: PropertyValue | None) -> None:
        if (slot := self._states.slots.get(resource)) is not None and slot.handle.hosted is not None:
            self._started.refresh(slot.handle)
        self._loop.post(lambda: self._link.report(PropertyChanged(resource=resource, name=name, value=value)))

    def request_sync_set(
        self, resource: ResourceId, term: int, nodes: Iterable[str] | None, timeline: int = 0, read_quorum: int = 0
    ) -> Copies:
        return self._sync_set_client.request(resource, term, nodes, timeline, read_quorum)

    def _send_sync_set_request(
        self,
        resource: ResourceId,
        ticket: int,
        term: int,
        nodes: tuple[str, ...] | None,
        timeline: int,
        read_quorum: int,
    ) -> None:
        def notify() -> None:
            slot = self._states.slots.get(resource)
            epoch = slot.epoch if slot is not None else 0
            self._link.report(
                SyncSetRequested(
                    resource=resource,
                    epoch=epoch,
                    ticket=ticket,
                    term=term,
                    nodes=nodes,
                    timeline=timeline,
                    read_quorum=read_quorum,
                )
            )

        self._loop.post(notify)

    def report_replica_status(
        self,
        resource: ResourceId,
        statuses: tuple[ReplicaStatus, ...],
        position: WalPosition | None = None,
        term: int = 0,
    ) -> None:
        report = ReplicaStatusReported(resource=resource, standings=statuses, position=position, term=term)
        self._loop.post(lambda: self._link.report(report))

    def server_certificate(self, identity: ServerIdentity) -> ServerCertificate | None:
        return None if self._issue_certificate is None else self._issue_certificate(identity)

    def local_copy(self, name: str) -> RunningReplica:
        for slot in list(self._states.slots.values()):
            if slot.spec.base_name.casefold() == name.casefold() and slot.state is ResourceState.ONLINE:
                return RunningReplica(
                    slot, self._entry, self._undo_log, lambda: self._terminate_requests.in_progress > 0
                )
        raise ClusterError(
            "no-copy",
            f"no replica of {name!r} is online on this node: bring its group online, and set SeparateMonitor "
            "on neither resource",
        )

    def watch(self, resource: ResourceId, fd: int, handler: Callable[[], None] | None) -> None:
        if not self._done:  # Once ``_done`` is set, the main loop no longer runs.
            self._fd_watcher.set(resource, fd, handler)
