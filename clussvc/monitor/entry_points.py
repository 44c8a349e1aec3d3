"""Entry point calls: the order in which the pool calls a resource type, and how its results are verified.

An entry point may be wrong about its service, or unable to tell. Terminating a resource is therefore a round of four
steps: call ``terminate``, kill the processes, revert the changes in the undo record, and check whether the service
still runs. The round is repeated until it succeeds or time runs out, because the kill may unblock a service that
refused to stop, and a service that could not be queried may respond again. :mod:`clussvc.plugin.types.base` defines
the error codes. A script that survives the first round also has its ``offline`` called. The processes of a
suspended resource are killed before the first round, while they are frozen.
"""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable, Sequence
from functools import partial
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.facts.resources.details import Started
from clussvc.model.facts.resources.suspension import StepFailed
from clussvc.model.ids import ResourceId
from clussvc.model.monitor_messages import LiveMigration, ResourceSpec
from clussvc.model.resources.conditions import reload_due_key
from clussvc.model.resources.replicas import ReplicaStatus
from clussvc.model.user_input.programs import RELOAD_REQUEST, RELOADED_ON_REQUEST, reload_warning
from clussvc.monitor.calls.data_reporter import report_start
from clussvc.monitor.calls.pool import Call, CallKind, CallPool
from clussvc.monitor.calls.replica_reporter import new_reporter
from clussvc.monitor.checkpoints import CheckpointManager
from clussvc.monitor.failsafe.started_resources import StartedResources
from clussvc.monitor.failsafe.undo_log import UndoLog
from clussvc.monitor.poll_schedule import PollKind
from clussvc.monitor.resource_slot import (
    ReloadsOnRequest,
    ResourceSlot,
    RunsPrograms,
    SlowlyChecked,
    TypeInstance,
    TypeRegistry,
)
from clussvc.monitor.volumes.data_volume import data_volume
from clussvc.monitor.volumes.required_mounts import await_required_mounts, check_required_mounts
from clussvc.plugin.sdk.errors import describe_error
from clussvc.plugin.sdk.property_bag import plain_text
from clussvc.plugin.sdk.signatures import OPTIONAL_METHODS, has_parameters
from clussvc.plugin.sdk.space import SpaceWatch, outside_disks
from clussvc.plugin.types.base import (
    ADOPTS,
    CANNOT_ASK,
    STILL_RUNNING,
    ResourceType,
    declares_suspension,
    is_built_in,
)
from clussvc.resources.catalogue import is_built_in_name
from clussvc.system import cancellation
from clussvc.system.cancellation import CallAborted
from clussvc.system.host.accounts import provide_users
from clussvc.system.syscalls import monotonic_ms

TERMINATE_TIMEOUT_MS: Final = 5_000
"""Timeout of a termination. After it, the resource's processes are killed without the entry point."""
KILL_TIMEOUT_MS: Final = 2_000
"""How long killing a process tree may take before the survivors are reported."""
SUSPENDED_KILL_MS: Final = 100
"""How long to wait for the killed processes of a suspended resource before ``terminate`` is called. They may be unable
to exit until it has shut down a frozen file system.
"""
TERMINATE_RETRY_WINDOW_MS: Final = 3_500
"""How long a termination is retried while the service may still run. It must fit within TERMINATE_TIMEOUT_MS."""
QUERY_TIMEOUT_MS: Final = 10_000
"""How long to retry a query that is not urgent."""
RETRY_INTERVAL_MS: Final = 100
HINT_TIMEOUT_MS: Final = 500
"""Timeout of ``service_runs`` for types whose ``knows_its_service`` is False. Most negative answers come at once."""
LATE_RETURN_MS: Final = 500
"""How long a termination waits for an aborted call to return, in order to undo what its last step created."""
LAST_RETURN_MS: Final = 100
"""Replaces LATE_RETURN_MS during a terminate-all, which must fit within the node's release budget."""
PROMOTION_SCORE_INTERVAL_MS: Final = 4_000
"""Interval between promotion score queries. Every changed score becomes an entry in the replicated log."""

MAY_STILL_RUN: Final = frozenset({STILL_RUNNING, CANNOT_ASK})
"""Error codes that mean that the service may still be running."""


class EntryPoints:
    """Calls entry points. Thread-safe, but only one call per resource may run at a time, apart from ``terminate``."""

    def __init__(
        self,
        catalogue: TypeRegistry,
        undo_log: UndoLog,
        started: StartedResources,
        pool: CallPool,
        checkpoints: CheckpointManager,
        *,
        await_crash_cleanup: Callable[[ResourceId], None],
        can_freeze: Callable[[], bool],
    ) -> None:
        self._can_freeze = can_freeze
        self._catalogue = catalogue
        self._checkpoints = checkpoints
        self._undo_log = undo_log
        self._started = started
        self._await_crash_cleanup = await_crash_cleanup
        self._pool = pool

    def open(self, slot: ResourceSlot) -> TypeInstance:
        """Create and open a new instance of the type."""
        if slot.instance is not None:
            self.close(slot)
        if slot.oversized:
            raise ClusterError("message-too-large", slot.oversized)
        instance = self._catalogue.create(slot.spec.type, slot.handle)
        slot.instance = instance
        instance.open()
        return instance

    def open_offline(self, slot: ResourceSlot) -> None:
        """Open a resource that is not about to start. It needs no worker afterwards."""
        try:
            self.open(slot)
        finally:
            with contextlib.suppress(ClusterError):  # The next start reports what is wrong with the script.
                self.rest(slot)

    def rest(self, slot: ResourceSlot) -> None:
        """End the worker of an offline resource, if it has one."""
        if slot.handle.hosted is not None:
            slot.handle.hosted.rest()

    def close(self, slot: ResourceSlot) -> None:
        """Close the instance, if there is one."""
        instance, slot.instance = slot.instance, None
        if instance is not None:
            instance.close()

    def expect(self, slot: ResourceSlot, migration: LiveMigration) -> None:
        """Prepare a new instance to receive a live migration from another node."""
        instance = self.open(slot)
        try:
            instance.check_again()
            self._record_start(slot)
            instance.expect(migration)
        except Exception as error:  # noqa: BLE001 -- it comes as any other resource then
            slot.handle.log_warning(f"it cannot receive a live migration: {describe_error(error)}")

    def arrive(self, slot: ResourceSlot) -> None:
        """Bring online the instance that was prepared for a live migration."""
        self.online(slot, slot.instance)

    def online(self, slot: ResourceSlot, instance: TypeInstance | None = None) -> None:
        """Start the resource, first stopping its service if that runs unmanaged. Raises unless it is alive
        afterwards.
        """
        slot.entry_lock, slot.is_primary, slot.upstream, slot.score_due_ms = threading.Lock(), False, None, 0
        slot.query_lock, slot.is_reporting = threading.Lock(), False
        slot.handle.wait_for_exits()
        provide_users(slot.spec.system_users)
        await_required_mounts(slot)
        self._checkpoints.restore(slot)
        instance = self.open(slot) if instance is None else instance
        instance.check_again()
        self._stop_unmanaged_service(slot, instance)
        if reporter := new_reporter(slot):
            reporter.announce_start()
        volume = data_volume(slot)
        if volume is not None:
            volume.await_mount()
        report_start(slot)
        cancellation.raise_if_aborted()
        self._record_start(slot)
        instance.online()
        if not _has_started(slot, instance):
            unexplained = "online succeeded, but is_alive returned false immediately afterwards"
            raise ClusterError("not-alive", slot.handle.explain_failure() or unexplained)
        if reporter:
            reporter.start()
        if volume is not None:
            volume.watch()
        self._checkpoints.watch(slot)
        slot.check_space = _space_check(slot, instance)
        slot.poll_timeout_ms = _poll_timeout_ms(instance)
        slot.suspension_obstacle = _suspension_obstacle(slot)
        slot.online_detail = _online_detail(slot, instance, can_freeze=self._can_freeze())
        slot.has_started = True

    def _record_start(self, slot: ResourceSlot) -> None:
        slot.is_inherited = False
        if slot.handle.hosted is not None:
            self._started.add(slot.handle)

    def _record_stop(self, slot: ResourceSlot) -> None:
        if slot.handle.hosted is not None or slot.is_inherited:
            self._started.remove(slot.spec.resource)
        slot.is_inherited = False

    def _stop_unmanaged_service(self, slot: ResourceSlot, instance: TypeInstance) -> None:
        """Stop a service that the cluster did not start. It may have other settings, or also run on another node."""
        if not self._runs(slot, instance):
            return
        if slot.handle.properties.get(ADOPTS) in (1, "1"):
            slot.handle.log_information(f"the service is already running, and is adopted because {ADOPTS} is 1")
            return
        slot.handle.log_warning(
            "the service is already running but was not started by the cluster; it is stopped first"
        )
        for stop in (instance.offline, instance.terminate):
            try:
                retry_until_known(stop, QUERY_TIMEOUT_MS)
            except Exception as error:  # noqa: BLE001 -- the question below does not depend on it
                slot.handle.log_warning(
                    f"the service that was already running could not be stopped: {describe_error(error)}"
                )
            if not self._runs(slot, instance):
                return
        raise ClusterError(
            "runs-already",
            "the service is already running outside the cluster and cannot be stopped: stop it and disable its start "
            f"at boot, or let the cluster adopt it with the private property {ADOPTS}=1",
        )

    def offline(self, slot: ResourceSlot) -> None:
        """Stop the resource cleanly. Raises if any part of it may be left."""
        instance = slot.instance
        if slot.handle.suspended:
            raise ClusterError("not-permitted", "it is suspended")
        if instance is not None:
            with slot.entry_lock:
                if slot.is_primary:
                    instance.demote()
                self._prepare(slot, instance)
                slot.handle.begin_stop()
                retry_until_known(instance.offline, QUERY_TIMEOUT_MS)
                if slot.handle.reason.is_planned and not is_built_in(type(instance)):
                    slot.handle.stop_processes(slot.handle.stop_left_ms())
        slot.handle.end_run()
        self._kill(slot)
        self.undo_record(slot)
        if instance is not None and self._runs(slot, instance):
            raise ClusterError(STILL_RUNNING, "the service kept running after its stop")
        self._record_stop(slot)
        self._checkpoints.save_last(slot)

    def _prepare(self, slot: ResourceSlot, instance: TypeInstance) -> None:
        started_ms = monotonic_ms()
        if has_parameters(instance.prepare_offline, *OPTIONAL_METHODS["prepare_offline"]):
            try:
                instance.prepare_offline()
            except Exception as error:  # noqa: BLE001 -- it has to go offline all the same
                slot.handle.log_warning(f"prepare_offline failed: {describe_error(error)}")
        if monotonic_ms() - started_ms >= RETRY_INTERVAL_MS:
            # Give offline its full timeout, however long the preparation took.
            slot.handle.still_busy()

    def reload(self, slot: ResourceSlot, spec: ResourceSpec, changed: Sequence[str]) -> None:
        """Apply changed properties to an online resource, if its type can reload them."""
        instance, handle = slot.instance, slot.handle
        if adoption := [name for name in changed if name.casefold() == ADOPTS.casefold()]:
            # It matters only to the next start, so the running service needs neither a reload nor a restart.
            handle.apply_properties(spec, adoption)
            if not (changed := [name for name in changed if name not in adoption]):
                return
        if handle.suspended:
            return  # The call was queued when the lease expired, so the group is being terminated.
        program: object = instance
        if RELOAD_REQUEST in changed and isinstance(program, ReloadsOnRequest):
            _reload_on_request(slot, spec, program)
            changed = handle.changed_in(spec)
        before, done = handle.properties, False
        try:
            if instance is not None and _may_reload(spec, instance, changed):
                provide_users(spec.system_users)
                handle.apply_properties(spec, changed)
                with slot.entry_lock:
                    done = instance.reload(changed) is not False
        except CallAborted:
            handle.properties = before
            raise
        except Exception as error:
            handle.properties = before
            handle.reload_failed(spec, changed, describe_error(error))
            self._roll_back(slot, changed)
            raise
        if not done:
            handle.properties = before
            changed = before.defer(spec.private, changed)
        handle.report_restart_pending(spec)
        if done:
            self._started.refresh(handle)
            slot.poll_timeout_ms = _poll_timeout_ms(instance)
            slot.suspension_obstacle = _suspension_obstacle(slot)
        if done and changed:
            handle.log_information(f"reloaded without going offline: {', '.join(changed)}")
        elif changed:
            handle.log_information(f"this takes effect when it is next brought online: {', '.join(changed)}")

    def _roll_back(self, slot: ResourceSlot, changed: Sequence[str]) -> None:
        """Reload the previous values, since the failed reload may have written the new ones to the server's files."""
        try:
            with slot.entry_lock:
                if slot.instance is not None:
                    slot.instance.reload(changed)
        except Exception as error:  # noqa: BLE001 -- the health check that follows decides whether it has failed
            slot.handle.log_warning(f"the previous values could not be reloaded either: {describe_error(error)}")

    def _runs(self, slot: ResourceSlot, instance: TypeInstance) -> bool:
        if instance.knows_its_service:
            return retry_until_known(instance.service_runs, QUERY_TIMEOUT_MS)
        return self.seems_to_run(slot, HINT_TIMEOUT_MS)

    def seems_to_run(self, slot: ResourceSlot, limit_ms: int) -> bool:
        """Call ``service_runs`` of a type whose ``knows_its_service`` is False. Returns False for other types and on
        timeout.
        """
        instance = slot.instance
        if instance is None or instance.knows_its_service:
            return False
        # A script that hangs in this query must not use up the caller's timeout.
        limit_ms = min(limit_ms, slot.spec.pending_timeout_ms // 5)
        answers: list[bool] = []
        # A TERMINATE call may run commands even while the resource is being stopped.
        call = Call(CallKind.TERMINATE, slot.spec.resource, lambda: answers.append(instance.service_runs()), limit_ms)
        self._pool.submit(call)
        if not call.finished.wait(limit_ms / 1000):
            call.abort()
        return any(answers)

    def poll(self, slot: ResourceSlot, kind: PollKind) -> bool:
        """Run a health check, and return whether the resource is alive."""
        instance = slot.instance
        assert instance is not None, f"{slot.spec.resource} is polled and was never opened"
        if slot.handle.suspended:
            return True
        with slot.query_lock:
            turn = slot.entry_lock
            if not turn.acquire(blocking=False):
                return True  # A promotion or demotion is running, which has its own timeout.
            try:
                check_required_mounts(slot)
                if slot.check_space is not None:
                    slot.check_space()
                if slot.spec.copies:
                    self._poll_replica(slot, instance)
                return slot.handle.server_health.poll(instance, lambda: self._is_alive(slot, instance, kind))
            finally:
                turn.release()

    def _poll_replica(self, slot: ResourceSlot, instance: TypeInstance) -> None:
        """Report the replica's promotion score and point it at the current primary. Errors here do not fail the
        resource.
        """
        leader, node = slot.spec.leader, slot.spec.node_name
        if reporter := new_reporter(slot):
            reporter.start()  # Its primary resource was created after its start.
        try:
            if monotonic_ms() >= slot.score_due_ms:
                slot.score_due_ms = monotonic_ms() + PROMOTION_SCORE_INTERVAL_MS
                if (fitness := instance.fitness()) is not None:
                    slot.handle.tell_standings([ReplicaStatus(node=node, fitness=fitness)])
        except Exception as error:  # noqa: BLE001 -- it is asked again
            slot.handle.log_warning(f"fitness failed: {describe_error(error)}")
        try:
            if leader is not None and leader.node != node and leader != slot.upstream and not slot.is_primary:
                instance.follow(leader)
                slot.upstream = leader
        except Exception as error:  # noqa: BLE001 -- it is called again
            slot.handle.log_warning(f"it does not replicate from the primary yet: {describe_error(error)}")

    def _is_alive(self, slot: ResourceSlot, instance: TypeInstance, kind: PollKind) -> bool:
        # Either check may have reported the condition, so it ends only when neither does.
        needs_both = slot.handle.server_health.is_degraded
        if kind is PollKind.LOOKS_ALIVE or needs_both:
            try:
                if instance.looks_alive() and not needs_both:
                    return True
            except Exception as error:  # noqa: BLE001 -- is_alive decides whether that was serious
                if not needs_both:
                    slot.handle.log_warning(f"looks_alive failed: {describe_error(error)}")
        return bool(instance.is_alive())

    def terminate(self, slot: ResourceSlot, aborted: Call | None) -> None:
        """Terminate the resource. Raises an error that describes what is left, if anything is."""
        if not slot.handle.run_number and (slot.instance is None or aborted is not None):
            self._open_inherited(slot, aborted)
        deadline_ms = monotonic_ms() + TERMINATE_RETRY_WINDOW_MS
        if slot.handle.suspended:
            slot.handle.kill_processes(SUSPENDED_KILL_MS)
        self._terminate_and_verify(slot, lambda: self.sweep(slot), deadline_ms, HINT_TIMEOUT_MS)
        if _returns_late(aborted, LATE_RETURN_MS):
            self._terminate_and_verify(slot, lambda: self.sweep(slot), deadline_ms, HINT_TIMEOUT_MS)
        slot.handle.kill_given_up()
        self._record_stop(slot)

    def _open_inherited(self, slot: ResourceSlot, aborted: Call | None) -> None:
        """Open a resource that this monitor has never started. A dead one may have left its service running."""
        _returns_late(aborted, LATE_RETURN_MS)
        try:
            self.open(slot)
        except Exception as error:  # noqa: BLE001 -- its processes and its undo record do not depend on it
            slot.handle.log_error(f"open failed: {describe_error(error)}")

    def force(self, slot: ResourceSlot) -> None:
        """Complete a termination whose ``terminate`` has timed out. A new worker can still say what that has left."""
        slot.handle.kill_given_up()
        self.sweep(slot)
        if slot.handle.hosted is not None and self._still_runs(slot, HINT_TIMEOUT_MS):
            raise ClusterError(STILL_RUNNING, "the service is still running, and its terminate did not return in time")
        self._record_stop(slot)

    def terminate_without_kill(self, slot: ResourceSlot, aborted: Call | None) -> None:
        """Like ``terminate``, for a terminate-all, which kills the processes of all resources together."""
        if slot.is_inherited:
            slot.handle.suspended = True  # Its group may run elsewhere by now.
            self._open_inherited(slot, aborted)
        deadline_ms = monotonic_ms() + TERMINATE_RETRY_WINDOW_MS
        self._terminate_and_verify(slot, lambda: self.undo_record(slot), deadline_ms)
        if _returns_late(aborted, LAST_RETURN_MS):
            self._terminate_and_verify(slot, lambda: self.undo_record(slot), deadline_ms)
        self._record_stop(slot)

    def _terminate_and_verify(
        self, slot: ResourceSlot, sweep: Callable[[], None], deadline_ms: int, hint_timeout_ms: int = 0
    ) -> None:
        """Repeat the four-step round described in the module docstring.

        Without ``hint_timeout_ms``, a script's health checks are asked only if its ``terminate`` has failed.
        """
        self._checkpoints.unwatch(slot.spec.resource)
        pause_ms = RETRY_INTERVAL_MS
        may_try_offline = hint_timeout_ms > 0 and slot.instance is not None and not slot.instance.knows_its_service
        while True:
            problem, failure = self._call_terminate(slot)
            try:
                sweep()
                if problem is None and self._still_runs(slot, HINT_TIMEOUT_MS if failure else hint_timeout_ms):
                    cause = f"; terminate failed: {failure}" if failure else ""
                    problem = ClusterError(STILL_RUNNING, _still_running(slot, cause))
            except ClusterError as error:
                if error.code not in MAY_STILL_RUN:
                    raise
                problem = error
            if problem is None:
                return
            if may_try_offline and problem.code == STILL_RUNNING:
                may_try_offline = False
                deadline_ms += self._try_offline(slot)
                continue
            if monotonic_ms() + pause_ms >= deadline_ms:
                raise problem
            cancellation.sleep(pause_ms / 1000)
            if failure:
                pause_ms *= 2  # Each round may crash a worker, and fills the log.

    def _try_offline(self, slot: ResourceSlot) -> int:
        """Call ``offline`` of a script whose service has survived ``terminate``. Return the milliseconds it took."""
        assert slot.instance is not None
        call, started_ms = self._pool.current(), monotonic_ms()
        usual_ms = TERMINATE_TIMEOUT_MS if call is None else call.timeout_ms
        if call is not None:
            call.timeout_ms = usual_ms + slot.spec.pending_timeout_ms
        try:
            slot.instance.offline()
        except Exception as error:  # noqa: BLE001 -- the next round decides whether the service has stopped
            slot.handle.log_error(f"offline failed after terminate had left the service: {describe_error(error)}")
        took_ms = monotonic_ms() - started_ms
        if call is not None:
            call.timeout_ms = usual_ms + took_ms
        return took_ms

    def _still_runs(self, slot: ResourceSlot, hint_timeout_ms: int) -> bool:
        if slot.instance is not None and slot.instance.knows_its_service:
            return slot.instance.service_runs()
        return hint_timeout_ms > 0 and self.seems_to_run(slot, hint_timeout_ms)

    def _call_terminate(self, slot: ResourceSlot) -> tuple[ClusterError | None, str]:
        """Call ``terminate``. Return its error if the service may still be running, or else the text of any other."""
        instance = slot.instance
        if instance is not None:
            try:
                instance.terminate()
            except Exception as error:  # noqa: BLE001 -- the kill that follows does not depend on it
                if isinstance(error, ClusterError) and error.code in MAY_STILL_RUN:
                    return error, ""
                slot.handle.log_error(f"terminate failed: {describe_error(error)}")
                return None, describe_error(error)
        return None, ""

    def sweep(self, slot: ResourceSlot) -> None:
        """Kill the processes of a resource and revert the changes in its undo record, without calling ``terminate``."""
        try:
            self._kill(slot)
        finally:
            self.undo_record(slot)

    def _kill(self, slot: ResourceSlot) -> None:
        # The search lists /proc, which adds up when hundreds of resources without processes stop.
        may_fork = vars(type(slot.instance)).get("forks_directly", True)
        if not (may_fork or slot.handle.has_spawned or slot.handle.suspended):
            return
        left = slot.handle.kill_processes(KILL_TIMEOUT_MS)
        if left:
            raise ClusterError("not-stopped", f"processes {left} cannot be killed")

    def undo_record(self, slot: ResourceSlot) -> None:
        """Undo the changes in the resource's undo record, if it has one."""
        self._await_crash_cleanup(slot.spec.resource)  # Two cleanups of one record would disturb each other.
        record = self._undo_log.read(slot.spec.resource)
        if record is not None:
            self._catalogue.clean(record.type, record.made, slot.handle)
            self._undo_log.erase(record.resource)


def _still_running(slot: ResourceSlot, cause: str) -> str:
    text = f"the service is still running after it was terminated{cause}"
    if slot.instance is None or slot.instance.knows_its_service:
        return text
    return f"{text}. If it may run on several nodes at once, set the resource's property LeavesRunning=1"


def retry_until_known[T](query: Callable[[], T], limit_ms: int) -> T:
    """Return the result of ``query``, retrying while it raises ``cannot-ask``. That error is raised after the
    timeout.
    """
    deadline_ms = monotonic_ms() + limit_ms
    while True:
        try:
            return query()
        except ClusterError as error:
            if error.code != CANNOT_ASK or monotonic_ms() + RETRY_INTERVAL_MS >= deadline_ms:
                raise
        cancellation.sleep(RETRY_INTERVAL_MS / 1000)


def _may_reload(spec: ResourceSpec, instance: TypeInstance, changed: Sequence[str]) -> bool:
    """Return whether to call ``reload``. Built-in types also use it to check values that need a restart."""
    info = getattr(instance, "info", None)
    if (
        info is not None
        and info.declares_reloading
        and not is_built_in_name(spec.type)
        and info.needing_restart(changed)
    ):
        return False
    return has_parameters(instance.reload, *OPTIONAL_METHODS["reload"])


def _reload_on_request(slot: ResourceSlot, spec: ResourceSpec, instance: ReloadsOnRequest) -> None:
    """Carry out an administrator's reload. If it fails, the changed files still wait for a reload or a restart."""
    handle = slot.handle
    handle.clear_warning(reload_warning(handle.properties.get(RELOAD_REQUEST)))
    handle.apply_properties(spec, [RELOAD_REQUEST])
    before = handle.properties
    handle.apply_properties(spec, RELOADED_ON_REQUEST)
    try:
        with slot.entry_lock:
            instance.reload_program()
    except ClusterError as error:
        handle.properties = before
        warning = f"it was not reloaded: {error.message}. Reload it again once that is fixed"
        handle.raise_warning(reload_warning(before.get(RELOAD_REQUEST)), warning)
    else:
        handle.clear_lasting_warning(reload_due_key(before.get(RELOAD_REQUEST)))
        handle.log_information("it was reloaded on request")


def _has_started(slot: ResourceSlot, instance: TypeInstance) -> bool:
    """Run the first health check, and repeat it for as long as the server is loading."""
    health = slot.handle.server_health

    def is_alive() -> bool:
        return health.run(instance, instance.is_alive)

    return is_alive() or (health.is_loading and slot.handle.wait_until(is_alive))


def _space_check(slot: ResourceSlot, instance: TypeInstance) -> Callable[[], None] | None:
    try:
        directories = outside_disks(slot.handle, instance.data_directories())
    except Exception as error:  # noqa: BLE001 -- a type of an earlier release may use these names otherwise
        slot.handle.log_warning(f"its free space is not watched: {describe_error(error)}")
        return None
    return partial(SpaceWatch(slot.handle).check, directories) if directories else None


def _poll_timeout_ms(instance: object) -> int:
    return int(instance.health_check_timeout_ms()) if isinstance(instance, SlowlyChecked) else 0


def _online_detail(slot: ResourceSlot, instance: object, *, can_freeze: bool) -> str:
    is_suspendable = can_freeze and not slot.suspension_obstacle
    proves_readiness = not isinstance(instance, RunsPrograms) or bool(instance.start_proves_readiness())
    if is_suspendable and proves_readiness:
        return ""
    return Started(is_suspendable=is_suspendable, proves_readiness=proves_readiness)


def _suspension_obstacle(slot: ResourceSlot) -> str:
    """Ask the type why the running resource cannot be suspended."""
    instance = slot.instance
    if not isinstance(instance, ResourceType) or not declares_suspension(type(instance)):
        return f"the type {slot.spec.type} does not support suspension"
    try:
        return plain_text(instance.running_suspension_obstacle())
    except Exception as error:  # noqa: BLE001 -- the resource runs all the same
        return StepFailed(step="suspension_obstacle", error=describe_error(error))


def _returns_late(aborted: Call | None, limit_ms: int) -> bool:
    """Wait for an aborted call that is still running, and return whether it finished during the wait.

    If it did, its last step may have created something, so the caller must terminate the resource again.
    """
    if aborted is None or not aborted.started or aborted.finished.is_set():
        return False
    return aborted.finished.wait(limit_ms / 1000)
