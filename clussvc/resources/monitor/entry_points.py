"""What workers do with one resource: its entry points in their order, and what makes sure of their word.

An entry point may be mistaken about its service, or not know. So ending a resource is a round of four steps: its
``terminate``, the kill of its processes, the undoing of its record, and the question whether its service runs on. The
round is repeated until it ends well or the time is over, since the kill may be what an unwilling service waited for,
and who could not be asked may answer again. What the errors mean is told at :mod:`clussvc.resources.types.base`.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Sequence
from typing import Final, TypeVar

from clussvc.model.copies import Standing
from clussvc.model.errors import ClusterError
from clussvc.model.monitoring import Journey, ResourceSpec
from clussvc.resources.monitor.checkpoints import Checkpoints
from clussvc.resources.monitor.kernel import monotonic_ms
from clussvc.resources.monitor.property_bag import plain_text
from clussvc.resources.monitor.records import RecordBook
from clussvc.resources.monitor.schedule import PollKind
from clussvc.resources.monitor.slot import Catalogue, DrivenType, Slot
from clussvc.resources.monitor.workers import Call, CallAborted, CallKind, CallPool
from clussvc.resources.types.base import ADOPTS, CANNOT_ASK, STILL_RUNNING
from clussvc.resources.types.signatures import LATER, takes

TERMINATE_LIMIT_MS: Final = 5_000
"""How long a termination may take before the resource's processes are killed without it."""
KILL_LIMIT_MS: Final = 2_000
"""How long killing a tree may take before its remains are reported."""
SURE_LIMIT_MS: Final = 3_500
"""For how long a termination is repeated while the service may run on; it has to return within its own limit."""
ASK_LIMIT_MS: Final = 10_000
"""For how long an answer is waited for where nothing hurries."""
ASK_AGAIN_MS: Final = 100
OPINION_LIMIT_MS: Final = 500
"""How long a type that has no more than an opinion is waited for. Most that would say no do so at once."""
LATE_RETURN_MS: Final = 500
"""How long a termination waits for an aborted call to return, to undo what its last step may have made."""
LAST_RETURN_MS: Final = 100
"""The same when everything is terminated, where a node has no more than its release budget."""
FITNESS_PAUSE_MS: Final = 4_000
"""A fitness that has changed is an entry of the log."""

UNSURE: Final = frozenset({STILL_RUNNING, CANNOT_ASK})
"""Codes of errors that mean: the service may run on."""

T = TypeVar("T")


class EntryPoints:
    """Calls entry points. May be used from many threads, for one resource from one at a time, ``terminate`` apart."""

    def __init__(self, catalogue: Catalogue, records: RecordBook, pool: CallPool, checkpoints: Checkpoints) -> None:
        self._catalogue = catalogue
        self._checkpoints = checkpoints
        self._records = records
        self._pool = pool

    def open(self, slot: Slot) -> DrivenType:
        """Make a new instance of the type and open it."""
        if slot.driven is not None:
            self.close(slot)
        driven = self._catalogue.create(slot.spec.type, slot.handle)
        slot.driven = driven
        driven.open()
        return driven

    def close(self, slot: Slot) -> None:
        """Close the instance, if there is one."""
        driven, slot.driven = slot.driven, None
        if driven is not None:
            driven.close()

    def expect(self, slot: Slot, journey: Journey) -> None:
        """Have a new instance get ready for what still runs on another node."""
        driven = self.open(slot)
        try:
            driven.check_again()
            driven.expect(journey)
        except Exception as error:  # noqa: BLE001 -- it comes as any other resource then
            slot.handle.log_warning(f"it cannot be received while it runs: {words(error)}")

    def arrive(self, slot: Slot) -> None:
        """Bring that instance online."""
        self.online(slot, slot.driven)

    def online(self, slot: Slot, driven: DrivenType | None = None) -> None:
        """Start it, beside nothing that runs already; raises unless it is alive right afterwards."""
        slot.turn, slot.leads, slot.followed, slot.fitness_due_ms = threading.Lock(), False, None, 0
        self._checkpoints.restore(slot)
        driven = self.open(slot) if driven is None else driven
        driven.check_again()
        self._make_room(slot, driven)
        driven.online()
        if not driven.is_alive():
            raise ClusterError("not-alive", "online succeeded, but is_alive says no right afterwards")
        self._checkpoints.watch(slot)

    def _make_room(self, slot: Slot, driven: DrivenType) -> None:
        """Stop a service that the cluster has not started: it may run with other settings, or elsewhere as well."""
        if not self._runs(slot, driven):
            return
        if slot.handle.properties.get(ADOPTS) in (1, "1"):
            slot.handle.log_information(f"the service runs already, and is taken over since {ADOPTS} is 1")
            return
        slot.handle.log_warning("the service runs already, though the cluster has not started it; it is stopped first")
        for stop in (driven.offline, driven.terminate):
            try:
                until_known(stop, ASK_LIMIT_MS)
            except Exception as error:  # noqa: BLE001 -- the question below does not depend on it
                slot.handle.log_warning(f"the service that ran already was not stopped: {words(error)}")
            if not self._runs(slot, driven):
                return
        raise ClusterError(
            "runs-already",
            "the service runs already, though the cluster has not started it, and cannot be stopped: stop it, and keep"
            f" the system from starting it at boot; or have the cluster take it over with /priv {ADOPTS}=1",
        )

    def offline(self, slot: Slot) -> None:
        """Stop it in order. Raises when anything of it may be left."""
        driven = slot.driven
        if driven is not None:
            with slot.turn:
                if slot.leads:
                    driven.demote()
                self._prepare(slot, driven)
                until_known(driven.offline, ASK_LIMIT_MS)
        slot.handle.end()
        self._kill(slot)
        self.undo_record(slot)
        if driven is not None and self._runs(slot, driven):
            raise ClusterError(STILL_RUNNING, "the service runs on although it was stopped")
        self._checkpoints.save_last(slot)

    def _prepare(self, slot: Slot, driven: DrivenType) -> None:
        begun_ms = monotonic_ms()
        if takes(driven.prepare_offline, *LATER["prepare_offline"]):
            try:
                driven.prepare_offline()
            except Exception as error:  # noqa: BLE001 -- it has to go offline all the same
                slot.handle.log_warning(f"prepare_offline failed: {words(error)}")
        if monotonic_ms() - begun_ms >= ASK_AGAIN_MS:
            # However long that took, offline has all of its time.
            slot.handle.still_busy()

    def reload(self, slot: Slot, spec: ResourceSpec, changed: Sequence[str]) -> None:
        """Have an online resource take over changed properties, if it can."""
        driven, handle = slot.driven, slot.handle
        before, done = handle.properties, False
        try:
            if driven is not None and takes(driven.reload, *LATER["reload"]):
                handle.take_over(spec, changed)
                with slot.turn:
                    done = driven.reload(changed) is not False
        except CallAborted:
            handle.properties = before
            raise
        except Exception as error:
            handle.properties = before
            handle.reload_failed(spec, changed, words(error))
            self._roll_back(slot, changed)
            raise
        if not done:
            handle.properties = before
            changed = before.refuse(spec.private, changed)
        if done:
            handle.log_information(f"it took over without going offline: {', '.join(changed)}")
        elif changed:
            handle.log_information(f"this takes effect when it is next brought online: {', '.join(changed)}")

    def _roll_back(self, slot: Slot, changed: Sequence[str]) -> None:
        """Reload the previous values, since the failed reload may have written the new ones to the server's files."""
        try:
            with slot.turn:
                if slot.driven is not None:
                    slot.driven.reload(changed)
        except Exception as error:  # noqa: BLE001 -- the health check that follows decides whether it has failed
            slot.handle.log_warning(f"the previous values could not be reloaded either: {words(error)}")

    def _runs(self, slot: Slot, driven: DrivenType) -> bool:
        if driven.knows_its_service:
            return until_known(driven.service_runs, ASK_LIMIT_MS)
        return self.seems_to_run(slot, OPINION_LIMIT_MS)

    def seems_to_run(self, slot: Slot, limit_ms: int) -> bool:
        """Whether a type that only has an opinion says that its service runs; False when it does not say so in time."""
        driven = slot.driven
        if driven is None or driven.knows_its_service:
            return False
        # A script that hangs when it is asked must not use up the time of the call that asks.
        limit_ms = min(limit_ms, slot.spec.pending_timeout_ms // 5)
        answers: list[bool] = []
        # As a termination, it may run commands although the resource is being stopped.
        call = Call(CallKind.TERMINATE, slot.spec.resource, lambda: answers.append(driven.service_runs()), limit_ms)
        self._pool.submit(call)
        if not call.finished.wait(limit_ms / 1000):
            call.abort()
        return any(answers)

    def poll(self, slot: Slot, kind: PollKind) -> bool:
        """Whether it is alive."""
        driven = slot.driven
        assert driven is not None, f"{slot.spec.resource} is polled and was never opened"
        turn = slot.turn
        if not turn.acquire(blocking=False):
            return True  # It is being promoted or demoted, which has a limit of its own.
        try:
            if slot.spec.copies:
                self._as_copy(slot, driven)
            return self._is_alive(slot, driven, kind)
        finally:
            turn.release()

    def _as_copy(self, slot: Slot, driven: DrivenType) -> None:
        """Have it follow who leads, and say how fit it is. Whether it has failed is not decided by these."""
        leader, node = slot.spec.leader, slot.spec.node_name
        try:
            if monotonic_ms() >= slot.fitness_due_ms:
                slot.fitness_due_ms = monotonic_ms() + FITNESS_PAUSE_MS
                if (fitness := driven.fitness()) is not None:
                    slot.handle.tell_standings([Standing(node=node, fitness=fitness)])
        except Exception as error:  # noqa: BLE001 -- it is asked again
            slot.handle.log_warning(f"fitness failed: {words(error)}")
        try:
            if leader is not None and leader.node != node and leader != slot.followed and not slot.leads:
                driven.follow(leader)
                slot.followed = leader
        except Exception as error:  # noqa: BLE001 -- it is called again
            slot.handle.log_warning(f"it does not follow its leader yet: {words(error)}")

    def _is_alive(self, slot: Slot, driven: DrivenType, kind: PollKind) -> bool:
        if kind is PollKind.LOOKS_ALIVE:
            try:
                if driven.looks_alive():
                    return True
            except Exception as error:  # noqa: BLE001 -- is_alive decides whether that was serious
                slot.handle.log_warning(f"looks_alive failed: {words(error)}")
        return bool(driven.is_alive())

    def terminate(self, slot: Slot, aborted: Call | None) -> None:
        """Stop it at once. Raises when something is left; the text says what."""
        deadline_ms = monotonic_ms() + SURE_LIMIT_MS
        self._end(slot, lambda: self.sweep(slot), deadline_ms, OPINION_LIMIT_MS)
        if _returns_late(aborted, LATE_RETURN_MS):
            self._end(slot, lambda: self.sweep(slot), deadline_ms, OPINION_LIMIT_MS)

    def last(self, slot: Slot, aborted: Call | None) -> None:
        """As ``terminate``, when the processes of all resources are killed together."""
        deadline_ms = monotonic_ms() + SURE_LIMIT_MS
        self._end(slot, lambda: self.undo_record(slot), deadline_ms)
        if _returns_late(aborted, LAST_RETURN_MS):
            self._end(slot, lambda: self.undo_record(slot), deadline_ms)

    def _end(self, slot: Slot, sweep: Callable[[], None], deadline_ms: int, opinion_ms: int = 0) -> None:
        """The round that the module's docstring tells of."""
        self._checkpoints.leave(slot.spec.resource)
        while True:
            trouble = self._ask_to_terminate(slot)
            try:
                sweep()
                if trouble is None and self._runs_on(slot, opinion_ms):
                    trouble = ClusterError(STILL_RUNNING, "the service runs on although it was terminated")
            except ClusterError as error:
                if error.code not in UNSURE:
                    raise
                trouble = error
            if trouble is None:
                return
            if monotonic_ms() + ASK_AGAIN_MS >= deadline_ms:
                raise trouble
            time.sleep(ASK_AGAIN_MS / 1000)

    def _runs_on(self, slot: Slot, opinion_ms: int) -> bool:
        if slot.driven is not None and slot.driven.knows_its_service:
            return slot.driven.service_runs()
        return opinion_ms > 0 and self.seems_to_run(slot, opinion_ms)

    def _ask_to_terminate(self, slot: Slot) -> ClusterError | None:
        """Call ``terminate``; what it answers when the service may run on."""
        driven = slot.driven
        if driven is not None:
            try:
                driven.terminate()
            except Exception as error:  # noqa: BLE001 -- the kill that follows does not depend on it
                if isinstance(error, ClusterError) and error.code in UNSURE:
                    return error
                slot.handle.log_error(f"terminate failed: {words(error)}")
        return None

    def sweep(self, slot: Slot) -> None:
        """Kill the processes of a resource and undo its record without asking its entry points."""
        try:
            self._kill(slot)
        finally:
            self.undo_record(slot)

    def _kill(self, slot: Slot) -> None:
        left = slot.handle.kill_processes(KILL_LIMIT_MS)
        if left:
            raise ClusterError("not-stopped", f"processes {left} cannot be killed")

    def undo_record(self, slot: Slot) -> None:
        """Undo what the resource had written down, if anything is."""
        record = self._records.read(slot.spec.resource)
        if record is not None:
            self._catalogue.clean(record.type, record.made)
            self._records.erase(record.resource)


def until_known(ask: Callable[[], T], limit_ms: int) -> T:
    """What ``ask`` returns, called again as long as it cannot tell; after the limit its ``cannot-ask`` is raised."""
    deadline_ms = monotonic_ms() + limit_ms
    while True:
        try:
            return ask()
        except ClusterError as error:
            if error.code != CANNOT_ASK or monotonic_ms() + ASK_AGAIN_MS >= deadline_ms:
                raise
        time.sleep(ASK_AGAIN_MS / 1000)


def _returns_late(aborted: Call | None, limit_ms: int) -> bool:
    """Whether an aborted call was still running and returned now; its last step may have made something."""
    if aborted is None or not aborted.begun or aborted.finished.is_set():
        return False
    return aborted.finished.wait(limit_ms / 1000)


def words(error: object) -> str:
    """An exception for people; ClusterErrors speak for themselves."""
    if isinstance(error, ClusterError):
        return plain_text(error.message)
    if isinstance(error, CallAborted):
        return "it was aborted"
    return plain_text(f"{type(error).__name__}: {error}")
