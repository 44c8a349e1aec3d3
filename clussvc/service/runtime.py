"""The loop: one thread owns the core, adapters feed its bounded inbox, its actions are performed in order.

Nothing here decides. Each adapter turns the world into events and actions into the world; this module knows which
action belongs to which adapter.
"""

from __future__ import annotations

import contextlib
import os
import threading
import time
from collections import deque
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any

import structlog

from clussvc import codec
from clussvc.actions import Action, Reply, StopService
from clussvc.events import (
    CommandArrived,
    Committed,
    ConfigInstalled,
    Event,
    HeartbeatsHeard,
    StopRequested,
    Tick,
    gathered,
)
from clussvc.global_update.update import Proposal, Update
from clussvc.membership.heartbeat import Heard
from clussvc.model import reports
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.ids import NodeId, RequestId
from clussvc.model.records import (
    EVERYTHING,
    GAP,
    NOBODY,
    RECORDS_PER_ENTRY_MAX,
    Author,
    HistoryEntry,
    Record,
    Selection,
)
from clussvc.model.redaction import Redactor
from clussvc.model.reports import Report
from clussvc.model.view import LiveView
from clussvc.node import NodeCore
from clussvc.ports import ConfigStore
from clussvc.service.known_secrets import KnownSecrets
from clussvc.service.spare_time import SpareTime
from clussvc.service.tracing import Tracing

BROKEN_INVARIANT = 70
"""Exit code of a service that ended itself (EX_SOFTWARE of sysexits)."""

INBOX_MAX = 20_000
"""Events waiting for the core. More means that the core has stopped working, and the process ends (its peers recover).
Heartbeats are not among them: the extension keeps them in a queue of its own."""

EVENTS_PER_TURN_MAX = 64

LINES_PER_TURN_MAX = 32
"""Records that go to the service log and to hooks between two turns. An entry may have a thousand, and the lease does
not wait for them."""

CATCH_UP_MS = 2_000
"""With a disk that takes longer the history is shown without its newest events."""

GATHER_S = 0.3
"""Pause before a save that nobody waits for. An entry often sets off the start of a server, for which clients wait; the
copy would take the processor from it, with the priority of the service."""

SAVE_GAP_S = 0.2
"""Pause between two saves. One in such a time is enough for a copy of the log; with a save for each entry, every report
of states would have whole rows written of the same resources again and again."""

SAVE_GAP_S_MAX = 1.0
"""After a long save the pause is longer, so that the copy leaves most of the interpreter to the log and the core."""

SLOW_TURN_MS = 25
GIVE_WAY_S = 0.5
GIVE_WAY_S_MAX = 5.0
"""After a slow turn of the core nothing is saved for a moment, and after many in a row for so long at most."""

SAVE_ATTEMPTS_MAX = 60
SAVE_PAUSE_S = 1.0
"""A database that cannot be written for a minute ends the service; its folder also holds the log."""

ENTRIES_WAITING_MAX = 100_000
"""Records that wait to be written; beyond it the oldest are dropped from the history (never from the log)."""

log = structlog.get_logger()


class SystemClock:
    """The real clocks."""

    def now_ms(self) -> int:
        """CLOCK_BOOTTIME: runs on through suspend, equal for all processes of this machine."""
        return time.clock_gettime_ns(time.CLOCK_BOOTTIME) // 1_000_000

    def wall_ms(self) -> int:
        """Milliseconds since 1970."""
        return time.time_ns() // 1_000_000


class Inbox:
    """A bounded queue with one reader."""

    def __init__(self) -> None:
        self._events: deque[Event] = deque()
        self._ready = threading.Condition()
        self._nudged = False

    def put(self, event: Event) -> None:
        """Add an event; may be called from any thread, never blocks."""
        with self._ready:
            assert len(self._events) < INBOX_MAX, "the inbox overflowed: the core does not keep up"
            self._events.append(event)
            self._ready.notify()

    @property
    def is_empty(self) -> bool:
        """At this moment."""
        return not self._events

    def nudge(self) -> None:
        """Have the core take a turn now, though there is no event; may be called from any thread, never blocks."""
        with self._ready:
            self._nudged = True
            self._ready.notify()

    def take(self, *, timeout_s: float) -> list[Event]:
        """The waiting events, at most EVENTS_PER_TURN_MAX; empty after the time-out and after a nudge."""
        with self._ready:
            if not self._events and not self._nudged:
                self._ready.wait(timeout_s)
            self._nudged = False
            count = min(len(self._events), EVENTS_PER_TURN_MAX)
            return [self._events.popleft() for _ in range(count)]


class HistoryWriter:
    """Writes configurations and records to the store, in its own thread and in batches.

    The store is not the truth (the log is), so the core does not wait for it; what is not written at a crash is written
    again when the log is replayed.
    """

    def __init__(
        self,
        store: ConfigStore,
        fail: Callable[[str], None],
        redact: Callable[[HistoryEntry], HistoryEntry] = lambda entry: entry,
    ) -> None:
        self._redact = redact
        self._store = store
        self._fail = fail
        self._changed = threading.Condition()
        self._pending: tuple[int, Config] | None = None
        self._entries: deque[HistoryEntry] = deque(maxlen=ENTRIES_WAITING_MAX)
        self._closing = False
        self._calm_s = self._gathered_s = 0.0
        self._readers = 0
        self._last_cursor = self._added_cursor = self._wanted_cursor = store.last_cursor()
        self._thread = threading.Thread(target=self._run, name="store", daemon=True)
        self._thread.start()

    def add(self, index: int, config: Config, entries: list[HistoryEntry]) -> None:
        """Have this written soon."""
        with self._changed:
            if self._pending is None:
                self._gathered_s = time.monotonic() + GATHER_S
                self._changed.notify_all()
            self._pending = (index, config)
            self._entries.extend(entries)
            self._added_cursor = entries[-1].cursor if entries else self._added_cursor

    def give_way(self) -> None:
        """The core needs the interpreter more: the lease depends on it."""
        self._calm_s = time.monotonic() + GIVE_WAY_S

    def catch_up(self) -> None:
        """Wait until what was added so far can be read: who has made a change finds it in the history."""
        with self._changed:
            self._wanted_cursor = self._added_cursor
            self._changed.notify_all()
        self.wait(after=self._added_cursor - 1, wait_ms=CATCH_UP_MS)

    def wait(self, *, after: int, wait_ms: int) -> None:
        """Wait until something newer than ``after`` was written, or the time is over."""
        with self._changed:
            self._readers += 1
            self._changed.notify_all()
            self._changed.wait_for(lambda: self._last_cursor > after or self._closing, wait_ms / 1000)
            self._readers -= 1

    def close(self) -> None:
        """Write what is left and end."""
        with self._changed:
            self._closing = True
            self._changed.notify_all()
        self._thread.join(10)

    def _run(self) -> None:
        while True:
            with self._changed:
                self._changed.wait_for(lambda: self._pending is not None or self._closing)
                if self._pending is None:
                    return
                self._changed.wait_for(lambda: self._readers or self._closing, self._gathered_s - time.monotonic())
                self._wait_for_calm()
                (index, config), entries = self._pending, list(self._entries)
                self._pending = None
                self._entries.clear()
            begun_s = time.thread_time()
            try:
                self._save(index, config, [*map(self._redact, entries)])
            except Exception as error:  # noqa: BLE001 -- whatever it is, the node must not go on without its store
                self._fail(f"the configuration database cannot be written: {error}")
                return
            with self._changed:
                if entries:
                    self._last_cursor = max(self._last_cursor, entries[-1].cursor)
                self._changed.notify_all()
                gap_s = min(max(SAVE_GAP_S, 4 * (time.thread_time() - begun_s)), SAVE_GAP_S_MAX)
                self._changed.wait_for(lambda: self._closing, gap_s)

    def _wait_for_calm(self) -> None:
        """Unless somebody waits for what is to be written. Under the lock."""
        latest_s = time.monotonic() + GIVE_WAY_S_MAX
        while (left_s := min(self._calm_s, latest_s) - time.monotonic()) > 0:
            if self._changed.wait_for(lambda: self._closing or self._wanted_cursor > self._last_cursor, left_s):
                return

    def _save(self, index: int, config: Config, entries: list[HistoryEntry]) -> None:
        """Write; what may pass (a busy file, a full disk) is tried again, since the log has everything anyway."""
        for attempt in range(1, SAVE_ATTEMPTS_MAX + 1):
            try:
                self._store.save(index, config, entries)
                return
            except ClusterError as error:
                if not error.retryable or attempt == SAVE_ATTEMPTS_MAX:
                    raise
                log.warning("database.retry", because=error.message, attempt=attempt)
                with self._changed:
                    self._changed.wait_for(lambda: self._closing, SAVE_PAUSE_S)


class Runtime:
    """Owns the core and its thread; implements ports.ClusterAccess together with the assembly."""

    def __init__(
        self,
        *,
        core: NodeCore,
        inbox: Inbox,
        clock: SystemClock,
        store: ConfigStore,
        log_record: Callable[[HistoryEntry], None],
        take_heartbeats: Callable[[], tuple[Heard, ...]],
    ) -> None:
        self._core = core
        self._take_heartbeats = take_heartbeats
        self._inbox = inbox
        self._clock = clock
        self._store = store
        self._secrets = KnownSecrets(lambda only, limit: store.history(after=0, limit=limit, only=only))
        if core.config is not None:
            self._secrets.follow(core.config)
        self._writer = HistoryWriter(store, self.die, self._secrets.entry)
        self._log_record = log_record
        self._unlogged: deque[HistoryEntry] = deque(maxlen=ENTRIES_WAITING_MAX)
        self._tracing = Tracing()
        self._perform: dict[type[Action], Callable[[Any], None]] = {}
        self._stopped = threading.Event()
        self._view: LiveView = core.view(clock.now_ms())
        self._quorum_until_ms = 0
        self._applied = threading.Condition()
        self._replies: dict[RequestId, _Waiting] = {}
        self._replies_lock = threading.Lock()
        self.stopped_because = ""
        self._late_max_ms = 0
        """How late a turn began at most, after the core's deadline, since somebody asked."""

    def performs(self, performers: Mapping[type[Action], Callable[[Any], None]]) -> None:
        """Say which adapter performs which action; every action must have exactly one."""
        self._perform = dict(performers) | {Reply: self._reply, StopService: self._stop}

    # --- the loop ---------------------------------------------------------------------------------------------------

    def run(self) -> None:
        """Run until the core says stop. Must be called from the thread that is to own the core."""
        events: list[Event] = [Tick()]
        spare_time = SpareTime()
        spare_time.begin(self._clock.now_ms())
        while not self._stopped.is_set():
            for event in gathered(events):
                if not self._stopped.is_set():
                    # What was heard meanwhile decides whether the lease still runs, so it comes before everything.
                    heard = self._take_heartbeats()
                    if heard:
                        self._turn(HeartbeatsHeard(heard=heard))
                    if not (heard and isinstance(event, Tick)):
                        self._turn(event)
            if not self._unlogged:
                self._between_turns()
            spare_time.use(self._clock.now_ms(), idle=all(isinstance(event, Tick) for event in events))
            due_ms = self._core.deadline_ms
            wait_ms = 0 if self._unlogged else due_ms - self._clock.now_ms()
            events = self._inbox.take(timeout_s=max(0, wait_ms) / 1000) or [Tick()]
            self._late_max_ms = max(self._late_max_ms, self._clock.now_ms() - due_ms)
        self._log_some(len(self._unlogged))
        self._writer.close()

    def _between_turns(self) -> None:
        """All that the core has wanted is done."""

    def _turn(self, event: Event) -> None:
        index, begun_ms = self._core.index, self._clock.now_ms()
        actions = self._core.handle(event, now_ms=begun_ms, wall_ms=self._clock.wall_ms())
        # Whoever is woken by a new index finds it here.
        viewed_ms = self._clock.now_ms()
        self._view = self._core.view(viewed_ms)
        self._quorum_until_ms = viewed_ms + self._view.quorum_lease_ms
        if isinstance(event, Committed | ConfigInstalled) and event.index > index:
            self._remember(event)
        self._log_some(LINES_PER_TURN_MAX)
        if self._core.index > index:
            with self._applied:
                self._applied.notify_all()
        self._tracing.turn(self._core.config, event, actions)
        for action in actions:
            self._perform[type(action)](action)
        if self._clock.now_ms() - begun_ms >= SLOW_TURN_MS:
            self._writer.give_way()

    def _log_some(self, most: int) -> None:
        for _ in range(min(most, len(self._unlogged))):
            self._log_record(self._secrets.entry(self._unlogged.popleft()))

    def _remember(self, event: Committed | ConfigInstalled) -> None:
        self._secrets.follow(event.config)
        entries: list[HistoryEntry] = []
        if isinstance(event, Committed):
            entries = [
                HistoryEntry(
                    cursor=event.index * RECORDS_PER_ENTRY_MAX + position,
                    at_ms=event.proposal.at_ms,
                    record=record,
                )
                for position, record in enumerate(event.records[:RECORDS_PER_ENTRY_MAX])
            ]
            self._unlogged += entries
        else:
            message = "This node has missed events up to here; other nodes may have them."
            gap = Record(name=GAP, message=message, kind="cluster", object=event.config.name)
            entries = [
                HistoryEntry(
                    cursor=(event.index + 1) * RECORDS_PER_ENTRY_MAX - 1, at_ms=self._clock.wall_ms(), record=gap
                )
            ]
        self._writer.add(event.index, event.config, entries)

    def _stop(self, action: StopService) -> None:
        self.stopped_because = action.why
        self._stopped.set()
        with self._applied:
            self._applied.notify_all()

    def die(self, why: str) -> None:
        """End the process at once: its state cannot be trusted any more. Its monitors terminate its resources."""
        log.critical("service.dies", because=why)
        os._exit(BROKEN_INVARIANT)

    # --- what administration sees -----------------------------------------------------------------------------------

    def config(self) -> Config:
        """The configuration at the newest index applied here."""
        config = self._core.config
        if config is None:
            why = f": {self._view.note}" if self._view.note else ""
            raise ClusterError(
                "no-configuration", f"this node has not received the cluster's configuration yet{why}", retryable=True
            )
        return config

    def view(self) -> LiveView:
        """What this node knows besides. Its note may quote the quorum path."""
        view = self._view
        return replace(view, note=self._secrets.redactor.redact(view.note)) if view.note else view

    def holds_quorum(self) -> bool:
        """Whether the quorum lease runs at this moment. Unlike the view, this is right while the main loop stalls."""
        return self._clock.now_ms() < self._quorum_until_ms

    def execute(
        self,
        update: Update,
        *,
        request: RequestId | None = None,
        author: Author = NOBODY,
        timeout_ms: int = 10_000,
    ) -> Report | None:
        """See ports.ClusterAccess."""
        request = request or RequestId(os.urandom(12).hex())
        try:
            # The core would try again and again what the log can never take.
            proposal = Proposal(request=request, proposer=self._view.node, at_ms=0, update=update, author=author)
            codec.encode_proposal(proposal)
        except ClusterError as error:
            return Report(code=error.code, status=87, message=f"The change cannot be made: {error.message}.")
        waiting = _Waiting()
        with self._replies_lock:
            if request in self._replies:
                return reports.outcome_unknown("the same request is already under way")
            self._replies[request] = waiting
        try:
            self._inbox.put(CommandArrived(request=request, update=update, author=author))
            if not waiting.done.wait(timeout_ms / 1000):
                return reports.outcome_unknown("no answer came in time")
            return waiting.refusal
        finally:
            with self._replies_lock:
                self._replies.pop(request, None)

    def _reply(self, reply: Reply) -> None:
        with self._replies_lock:
            waiting = self._replies.get(reply.request)
        if waiting is not None:
            waiting.refusal = reply.refusal
            waiting.done.set()

    def history(self, *, after: int, limit: int, wait_ms: int = 0, only: Selection = EVERYTHING) -> list[HistoryEntry]:
        """See ports.ClusterAccess."""
        self._writer.catch_up()
        found = self._store.history(after=after, limit=limit, only=only)
        if not found and wait_ms > 0:
            self._writer.wait(after=after, wait_ms=wait_ms)
            found = self._store.history(after=after, limit=limit, only=only)
        self._secrets.learn_from_history()
        return [*map(self._secrets.entry, found)]

    def redactor(self) -> Redactor:
        """See ports.ClusterAccess."""
        with contextlib.suppress(ClusterError):  # Without its history a node still knows the present secrets.
            self._secrets.learn_from_history()
        return self._secrets.redactor

    def wait_for_index(self, index: int, timeout_ms: int) -> bool:
        """See ports.ClusterAccess."""
        with self._applied:
            self._applied.wait_for(lambda: self._view.index >= index or self._stopped.is_set(), timeout_ms / 1000)
        return self._view.index >= index

    def node_id(self) -> NodeId:
        """Who this is."""
        return self._view.node

    def stop_service(self) -> None:
        """Begin an orderly stop."""
        self._inbox.put(StopRequested())


class _Waiting:
    """A caller that waits for the outcome of its change."""

    def __init__(self) -> None:
        self.done = threading.Event()
        self.refusal: Report | None = None
