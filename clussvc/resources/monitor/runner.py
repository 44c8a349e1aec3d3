"""The far end: drives resource types as the service commands, and notices failures. It makes no policy decision.

One thread, the *main loop* (``loop``), owns the books and never blocks. In it the service is heard (``link``), its
commands are judged (``commands``), states and what follows from them are entered (``books``), calls that take too long
are noticed (``calls``) and descriptors are watched (``watches``). Entry points run in worker threads (``workers``),
polls are timed by ``schedule``, the deadman and each end of everything (``endings``) run in threads of their own. All
of them only put notes into the inbox of the main loop.

=============  =====================================================================================
in state       what happens
=============  =====================================================================================
Offline        BringOnline: close the old instance, make and open a new one, online, is_alive -> Online
Online Pend.   silent for pending_timeout -> terminated, then Failed; own failure -> Failed at once
Online         looks_alive false -> is_alive; is_alive false, a dead process, failed() -> Failed
any            TakeOffline: offline, then whatever is left is killed -> Offline; trouble -> terminate
any            TerminateResource: pending call aborted, terminate, processes killed, records undone -> Offline
any            the lease ends, or the service is gone: everything is terminated; if an online
               hangs then, this process ends, since only that stops it for certain
=============  =====================================================================================

Invariants: nothing starts without a lease, nor under an epoch older than the newest seen for the group, nor between an
end of everything for the lease and the word that the service knows of it; one entry point of a resource runs at a time
(terminate apart); a call that took too long puts its resource into *hang mode*, in which requests are refused until the
call returns, and what the call did meanwhile is then undone.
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

from clussvc.model.copies import Position, Standing
from clussvc.model.errors import ClusterError
from clussvc.model.ids import ResourceId
from clussvc.model.monitoring import (
    BringOnline,
    CloseResource,
    CopiesAnswered,
    CopiesTold,
    LeaseExtended,
    LoadTypes,
    LogLevel,
    MonitorCommand,
    MonitorStarted,
    NetworkHealed,
    Notice,
    OpenResource,
    PropertyChanged,
    PropertyValue,
    RemainsUndone,
    ResourceLogged,
    ResourceSpec,
    StandingsTold,
    TakeOffline,
    TerminateEverything,
    TerminateResource,
)
from clussvc.model.states import ResourceState
from clussvc.resources.monitor.board import CallBoard
from clussvc.resources.monitor.books import Books
from clussvc.resources.monitor.checkpoints import LOOK_INTERVAL_MS, Checkpoints
from clussvc.resources.monitor.commands import Commands
from clussvc.resources.monitor.copy_word import CopyWord
from clussvc.resources.monitor.deadman import Deadman, StartGate
from clussvc.resources.monitor.ender import Ender
from clussvc.resources.monitor.endings import Endings, Left
from clussvc.resources.monitor.entry_points import EntryPoints
from clussvc.resources.monitor.groups import MonitorGroups
from clussvc.resources.monitor.handle import HandleSink, ResourceHandle
from clussvc.resources.monitor.kernel import become_subreaper, boottime_ms, monotonic_ms
from clussvc.resources.monitor.last_resort import LastResort
from clussvc.resources.monitor.leading import RunningCopy
from clussvc.resources.monitor.lease_word import LeaseWord
from clussvc.resources.monitor.link import ServiceLink
from clussvc.resources.monitor.loop import MainLoop
from clussvc.resources.monitor.marks import Marks
from clussvc.resources.monitor.outputs import Outputs
from clussvc.resources.monitor.processes import children_of_thread
from clussvc.resources.monitor.reaper import OrphanReaper
from clussvc.resources.monitor.records import RecordBook
from clussvc.resources.monitor.remains import Remains
from clussvc.resources.monitor.schedule import PollSchedule
from clussvc.resources.monitor.slot import Catalogue
from clussvc.resources.monitor.spawner import Spawner
from clussvc.resources.monitor.watches import Watches
from clussvc.resources.monitor.workers import STARTS_AT_ONCE, Call, CallKind, CallPool, Outcome
from clussvc.resources.types.base import Copies

LAST_QUESTIONS_MS: Final = 50
"""How long all scripts together are asked before the last will is sent."""
HOUSEKEEPING_MS: Final = 2_000


class Monitor(HandleSink):
    """A resource monitor on one connection to its service. ``run`` returns when all is over."""

    def __init__(
        self,
        connection: socket.socket,
        run_folder: Path,
        catalogue: Catalogue,
        *,
        lease_word: LeaseWord | None = None,
        starts_at_once: int = STARTS_AT_ONCE,
        last_resort: LastResort | None = None,
        keys: Callable[[], Sequence[bytes]] = lambda: [b""],
    ) -> None:
        """``starts_at_once`` bounds the entry points that begin together (:mod:`clussvc.resources.monitor.turns`);
        ``last_resort`` is told of every end that must be over in time; ``keys`` encrypt what follows resources."""
        self._run_folder = run_folder
        self._catalogue = catalogue
        self._last_resort = last_resort
        self._loop = MainLoop()
        self._link = ServiceLink(connection, self._loop, obey=self._obey, lost=self._lose_service)
        self._gate = StartGate()
        self._records = RecordBook(run_folder)
        marks = Marks()
        self._groups = MonitorGroups(run_folder, marks)
        self._pool = CallPool(self._returned, CallBoard(run_folder / "calls"), starts_at_once, marks.wear)
        self._checkpoints = Checkpoints(run_folder, self.property_changed, keys)
        self._entry = EntryPoints(catalogue, self._records, self._pool, self._checkpoints)
        self._outputs = Outputs(run_folder)
        self._spawner = Spawner(self._gate.lock, marks, self._groups.sort_soon)
        self._schedule = PollSchedule(lambda polls: self._loop.post(lambda: self._books.poll_all(polls)))
        self._books = Books(
            pool=self._pool,
            entry=self._entry,
            schedule=self._schedule,
            marks=marks,
            report=self._link.report,
            all_ends=lambda: self._endings.under_way > 0,
            bring_online=lambda slot, command: self._commands.bring_online(slot, command),
        )
        self._copy_word = CopyWord(self._tell_copies)
        self._watches = Watches(self._loop, self._books.ring)
        self._keep_ends(catalogue, lease_word)
        self._over = False
        self._left: Left = ()

    def _keep_ends(self, catalogue: Catalogue, lease_word: LeaseWord | None) -> None:
        """Make all that ends things, and what may start something as long as they do not."""
        self._remains = Remains(self._records, catalogue, self._pool, self._undone)
        ender = Ender(
            self._run_folder,
            gate=self._gate,
            pool=self._pool,
            entry=self._entry,
            records=self._records,
            groups=self._groups,
            remains=self._remains,
            slots=lambda: list(self._books.slots.values()),
            log_left=self._log_left,
        )
        self._endings = Endings(
            ender,
            self._books,
            self._loop,
            gate=self._gate,
            remains=self._remains,
            last_resort=self._last_resort,
            report=self._link.report,
        )
        self._deadman = Deadman(self._endings.lease_ended, lease_word)
        self._commands = Commands(
            self._books,
            gate=self._gate,
            deadman=self._deadman,
            endings=self._endings,
            remains=self._remains,
            make_handle=self._make_handle,
            report=self._link.report,
        )

    def _make_handle(self, spec: ResourceSpec) -> ResourceHandle:
        return ResourceHandle(
            spec,
            run_folder=self._run_folder,
            sink=self,
            gate=self._gate,
            spawner=self._spawner,
            pool=self._pool,
            records=self._records,
            groups=self._groups,
            outputs=self._outputs,
        )

    # --- from the start to the end --------------------------------------------------------------------------------

    def run(self) -> int:
        """Serve until the service is gone and everything has been terminated. 0: nothing was left running."""
        become_subreaper()
        reaper = OrphanReaper(lambda: self._pool.current() is not None or self._spawner.serves_here())
        signal.signal(signal.SIGCHLD, lambda *_: self._loop.post(reaper.reap))
        signal.siginterrupt(signal.SIGCHLD, False)
        self._spawner.start()
        self._outputs.start()
        if self._last_resort is not None:
            self._last_resort.start(then=lambda: self._loop.post(self._leave_if_alone))
        self._deadman.start()
        self._schedule.start()
        self._schedule.every(HOUSEKEEPING_MS, "housekeeping", lambda: self._loop.post(self._keep_house))
        self._schedule.every(LOOK_INTERVAL_MS, "checkpoints", lambda: self._loop.post(self._look_at_files))
        self._link.start()
        self._link.report(MonitorStarted(pid=os.getpid()))
        # What one before this left runs without a lease, and a service that stands still cannot ask for its end.
        self._endings.begin("first", "left by an earlier monitor", lambda _: None, piecemeal=True)
        while not self._over:
            self._loop.turn(self._books.calls.look_ms)
            self._books.calls.check()
        self._schedule.stop()
        return 3 if self._left else 0

    def end_after_crash(self) -> None:
        """The main loop broke, which is a mistake in this program: end what runs, though nobody can be told."""
        self._over = True
        self._endings.end("the resource monitor broke", lambda _: None)

    @property
    def service_died(self) -> bool:
        """Whether the service is gone without having wanted this monitor to end."""
        return self._link.died

    def seems_to_serve(self) -> bool:
        """Everything was terminated; whether a script says that its service runs all the same.

        Others begin at once when they are told that nothing is left, so that is worth a moment, and no more than one.
        """
        deadline_ms = monotonic_ms() + LAST_QUESTIONS_MS
        for slot in self._books.slots.values():
            if (left_ms := deadline_ms - monotonic_ms()) <= 0:
                return False
            if slot.epoch and self._entry.seems_to_run(slot, left_ms):
                print(f"{slot.spec.name!r} seems to run on although it was terminated", file=sys.stderr)
                return True
        return False

    def leave_no_trace(self) -> None:
        """Right before the process ends: remove what it has made in the system for itself."""
        self._groups.leave()

    def _lose_service(self, why: str) -> None:
        """Nobody commands any more: end everything and leave."""

        def leave(left: Left) -> None:
            self._left = left
            # While something is left the last resort is still to come.
            self._over = not left or self._last_resort is None

        ends_ms = self._deadman.lease_until_ms() or boottime_ms()
        threading.Thread(
            target=self._endings.end_in_time,
            args=(ends_ms, f"the service is gone ({why})", leave),
            name="last",
            daemon=True,
        ).start()

    def _leave_if_alone(self) -> None:
        """The last resort was used, and this process still lives: without a service there is nothing more to do."""
        self._over = self._over or self._link.gone

    def _keep_house(self) -> None:
        orphans = children_of_thread(threading.get_native_id())

        def work() -> None:
            self._groups.sort()
            self._groups.note_strays(orphans)

        self._pool.submit(Call(CallKind.INTERNAL, None, work, HOUSEKEEPING_MS))

    def _look_at_files(self) -> None:
        slots = [each for each in self._books.slots.values() if self._checkpoints.concerns(each)]
        slots = [each for each in slots if each.state is ResourceState.ONLINE and each.ending is None]
        if slots:
            self._pool.submit(Call(CallKind.INTERNAL, None, lambda: self._checkpoints.look(slots), LOOK_INTERVAL_MS))

    # --- who is told what -----------------------------------------------------------------------------------------

    def _obey(self, command: MonitorCommand) -> None:
        match command:
            case LeaseExtended(until_ms=until_ms):
                self._deadman.extend(until_ms)
            case OpenResource(spec=spec):
                self._commands.open(spec)
            case CloseResource(resource=resource):
                self._commands.close(resource)
            case BringOnline() | TakeOffline() | TerminateResource():
                self._commands.change(command)
            case TerminateEverything():
                self._endings.obey(command)
            case NetworkHealed():
                self._commands.announce_again()
            case LoadTypes(names=names):
                threading.Thread(target=self._catalogue.preload, args=(names,), name="preload", daemon=True).start()
            case CopiesAnswered():
                self._copy_word.answered(command)
            case _:
                assert_never(command)

    def _returned(self, call: Call, outcome: Outcome) -> None:
        self._loop.post(lambda: self._books.finish(call, outcome))

    def _log_left(self, resource: ResourceId, text: str) -> None:
        self.logged(resource, LogLevel.SEVERE, text)

    def _undone(self, resource: ResourceId, trouble: str) -> None:
        """Something is known of what a dead monitor has left. May be called from any thread."""
        if trouble:
            self._log_left(resource, f"what it made cannot be undone: {trouble}")
        self._loop.post(lambda: self._link.report(RemainsUndone(resource=resource, trouble=trouble)))

    # --- what handles tell (any thread) ---------------------------------------------------------------------------

    def logged(self, resource: ResourceId, level: LogLevel, text: str) -> None:
        """See HandleSink."""
        self._loop.post(lambda: self._link.report(ResourceLogged(resource=resource, level=level, text=text)))

    def noticed(self, notice: Notice) -> None:
        """See HandleSink."""
        self._loop.post(lambda: self._link.report(notice))

    def lease_runs(self) -> bool:
        """See HandleSink."""
        return self._deadman.lease_runs()

    def progressed(self, resource: ResourceId, checkpoint: int) -> None:
        """See HandleSink."""
        call = self._pool.current()
        self._loop.post(lambda: self._books.progressed(resource, checkpoint, call))

    def failed(self, resource: ResourceId, run: int, why: str) -> None:
        """See HandleSink."""
        self._loop.post(lambda: self._books.failed(resource, run, why))

    def property_changed(self, resource: ResourceId, name: str, value: PropertyValue | None) -> None:
        """See HandleSink."""
        self._loop.post(lambda: self._link.report(PropertyChanged(resource=resource, name=name, value=value)))

    def tell_copies(self, resource: ResourceId, term: int, nodes: Iterable[str] | None, timeline: int = 0) -> Copies:
        """See HandleSink."""
        return self._copy_word.ask(resource, term, nodes, timeline)

    def _tell_copies(
        self, resource: ResourceId, ticket: int, term: int, nodes: tuple[str, ...] | None, timeline: int
    ) -> None:
        def tell() -> None:
            slot = self._books.slots.get(resource)
            epoch = slot.epoch if slot is not None else 0
            self._link.report(
                CopiesTold(resource=resource, epoch=epoch, ticket=ticket, term=term, nodes=nodes, timeline=timeline)
            )

        self._loop.post(tell)

    def tell_standings(
        self, resource: ResourceId, standings: tuple[Standing, ...], position: Position | None = None, term: int = 0
    ) -> None:
        """See HandleSink."""
        report = StandingsTold(resource=resource, standings=standings, position=position, term=term)
        self._loop.post(lambda: self._link.report(report))

    def local_copy(self, name: str) -> RunningCopy:
        """See HandleSink."""
        for slot in list(self._books.slots.values()):
            if slot.spec.base_name.casefold() == name.casefold() and slot.state is ResourceState.ONLINE:
                return RunningCopy(slot, self._entry, self._records, lambda: self._endings.under_way > 0)
        raise ClusterError(
            "no-copy", f"no copy of {name!r} is online here: bring its group online, and give neither a SeparateMonitor"
        )

    def watch(self, resource: ResourceId, fd: int, handler: Callable[[], None] | None) -> None:
        """See HandleSink."""
        if not self._over:  # Else nobody listens any more.
            self._watches.set(resource, fd, handler)
