"""Parts of the main loop: the bounded inbox and the background history writer."""

from __future__ import annotations

import threading
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace
from unittest import mock

import pytest

from clussvc.consensus.database.store import DatabaseFull
from clussvc.core.actions import StopService
from clussvc.core.events import CommandArrived, Committed, Tick
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.ids import ClusterId, NodeId
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.records import NOBODY, Author, HistoryEntry, Record
from clussvc.service import runtime
from clussvc.service.runtime import INBOX_MAX, HistoryWriter, Inbox, Runtime
from clussvc.state.updates import SetClusterProperties
from tests.waiting import wait_until

pytestmark = pytest.mark.suite("loopback")

CONFIG = Config(cluster=ClusterId("c"), name="T", level=LEVEL_MAX)
VIEW = SimpleNamespace(node=NodeId(1))
ROOT = Author(who="root")


def entry(cursor: int) -> HistoryEntry:
    return HistoryEntry(cursor=cursor, at_ms=0, record=Record(name="x", message="x", kind="node", object="x"))


class SlowStore:
    """A store whose first saves raise the given errors."""

    def __init__(self, *failures: ClusterError) -> None:
        self.failures = list(failures)
        self.saved: list[tuple[int, list[int]]] = []

    def load(self) -> tuple[int, Config] | None:
        return None

    def save(self, index: int, config: Config, entries: Sequence[HistoryEntry], outages: object = None) -> None:
        if self.failures:
            raise self.failures.pop(0)
        self.saved.append((index, [one.cursor for one in entries]))

    def history(self, *, after: int, limit: int, only: object = None) -> list[HistoryEntry]:
        return []

    def last_cursor(self) -> int:
        return 0

    def close(self) -> None:
        pass


def test_a_save_waits_for_space_without_a_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(runtime, "SAVE_PAUSE_S", 0)
    store = SlowStore(*[DatabaseFull("database-unusable", "full", retryable=True)] * 2 * runtime.SAVE_ATTEMPTS_MAX)
    failures: list[str] = []
    writer = HistoryWriter(store, failures.append)
    writer.add(1, CONFIG, [entry(1)])
    wait_until(lambda: store.saved or failures, "the save ends")
    writer.close()

    assert (store.saved, failures) == ([(1, [1])], [])


def test_the_inbox_returns_events_in_order_and_in_batches() -> None:
    inbox = Inbox()
    events = [Tick() for _ in range(100)]
    for event in events:
        inbox.put(event)

    assert [*inbox.take(timeout_s=0), *inbox.take(timeout_s=0)] == events
    assert inbox.take(timeout_s=0) == []


def test_an_inbox_overflow_is_fatal() -> None:
    """A core that falls this far behind has stopped working."""
    inbox = Inbox()
    for _ in range(INBOX_MAX):
        inbox.put(Tick())
    with pytest.raises(AssertionError, match="inbox"):
        inbox.put(Tick())


def test_a_nudge_wakes_the_core_without_an_event() -> None:
    """The native extension queues heartbeats itself, and only signals that there are some."""
    inbox = Inbox()
    inbox.nudge()

    assert inbox.take(timeout_s=60) == []


def test_the_writer_merges_pending_entries_and_flushes_on_close() -> None:
    store = SlowStore()
    writer = HistoryWriter(store, lambda why: pytest.fail(why))
    for index in range(1, 50):
        writer.add(index, CONFIG, [entry(index)])
    writer.close()

    assert store.saved[-1][0] == 49
    assert [cursor for _, cursors in store.saved for cursor in cursors] == list(range(1, 50))


def test_entries_in_quick_succession_are_written_together() -> None:
    """Two hundred log entries within a moment do not cause two hundred transactions."""
    store = SlowStore()
    writer = HistoryWriter(store, lambda why: pytest.fail(why))
    writer.add(1, CONFIG, [entry(1)])
    writer.wait(after=0, wait_ms=10_000)
    begun_s = time.monotonic()
    for index in range(2, 202):
        writer.add(index, CONFIG, [entry(index)])
        time.sleep(0.001)
    took_s = time.monotonic() - begun_s
    writer.close()

    assert store.saved[0] == (1, [1]), "the first one does not wait"
    assert [cursor for _, cursors in store.saved for cursor in cursors] == list(range(1, 202))
    assert len(store.saved) <= 3 + took_s / runtime.SAVE_GAP_S


def test_a_save_is_delayed_until_a_reader_waits_for_it(monkeypatch: pytest.MonkeyPatch) -> None:
    """A failure and the restart form one transaction, which leaves the CPU to the starting server."""
    monkeypatch.setattr(runtime, "GATHER_S", 600)
    store = SlowStore()
    writer = HistoryWriter(store, pytest.fail)
    writer.add(1, CONFIG, [entry(1)])
    time.sleep(0.05)  # Leave time for a save that must not happen.
    writer.add(2, CONFIG, [entry(2)])
    writer.wait(after=0, wait_ms=10_000)

    assert store.saved == [(2, [1, 2])]
    writer.close()


def test_the_writer_yields_to_a_slow_core_until_a_reader_catches_up(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(runtime, "YIELD_S", 600)
    monkeypatch.setattr(runtime, "YIELD_S_MAX", 600)
    monkeypatch.setattr(runtime, "CATCH_UP_MS", 10_000)
    store = SlowStore()
    writer = HistoryWriter(store, pytest.fail)
    writer.yield_to_core()
    writer.add(1, CONFIG, [entry(1)])
    writer.wait(after=0, wait_ms=100)
    assert store.saved == []

    writer.catch_up()
    assert store.saved == [(1, [1])]
    writer.close()


def test_the_writer_does_not_yield_forever(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(runtime, "YIELD_S", 600)
    monkeypatch.setattr(runtime, "YIELD_S_MAX", 0.01)
    store = SlowStore()
    writer = HistoryWriter(store, pytest.fail)
    writer.yield_to_core()
    writer.add(1, CONFIG, [entry(1)])
    writer.wait(after=0, wait_ms=10_000)

    assert store.saved == [(1, [1])]
    writer.close()


def test_a_busy_database_is_retried(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(runtime, "SAVE_PAUSE_S", 0.01)
    busy = ClusterError("database-unusable", "busy", retryable=True)
    store = SlowStore(busy, busy)
    writer = HistoryWriter(store, lambda why: pytest.fail(why))
    writer.add(1, CONFIG, [entry(1)])
    writer.wait(after=0, wait_ms=10_000)
    writer.close()

    assert store.saved == [(1, [1])]


def test_a_damaged_database_stops_the_service() -> None:
    """The service must not continue as if it were keeping its history."""
    ended = threading.Event()
    store = SlowStore(ClusterError("database-damaged", "damaged"))
    writer = HistoryWriter(store, lambda why: ended.set())
    writer.add(1, CONFIG, [])

    assert ended.wait(10)
    writer.close()


def test_an_oversized_change_is_refused_at_once() -> None:
    """The refusal gives the real reason, and the change never reaches the core."""
    access = SimpleNamespace(_node=NodeId(1), inbox=None)
    long = SetClusterProperties(common={f"Text{number}": "x" * 60_000 for number in range(9)})
    refusal = Runtime.execute(access, long)  # type: ignore[arg-type]

    assert refusal is not None
    assert (refusal.code, refusal.status) == ("too-large", 87)
    assert "at most 524288" in refusal.message


@pytest.mark.parametrize(("took_ms", "gives_way"), [(runtime.SLOW_TURN_MS - 1, False), (runtime.SLOW_TURN_MS, True)])
def test_a_slow_turn_makes_the_writer_yield(took_ms: int, gives_way: bool) -> None:
    clock = mock.Mock(**{"now_ms.return_value": 0})

    def handle(event, **_):
        clock.now_ms.return_value = took_ms
        return []

    core = SimpleNamespace(
        index=0,
        config=CONFIG,
        has_fence_deadline=False,
        discount_pause=lambda _: None,
        quorum_until_ms=0,
        view=lambda _: VIEW,
        handle=handle,
    )
    with mock.patch.object(runtime, "HistoryWriter") as writer:
        loop = Runtime(
            core=core, inbox=Inbox(), clock=clock, store=SlowStore(), log_record=print, take_heartbeats=tuple
        )
    loop._turn(Tick())

    assert writer.return_value.yield_to_core.called is gives_way


def test_the_core_gets_turns_between_the_records_of_a_long_entry() -> None:
    """All records are still logged in order, even when the service stops."""
    inbox, happened = Inbox(), []

    def handle(event, **_):
        core.index = 1
        happened.append("turn")
        return [StopService(reason="enough")] if happened.count("turn") == 6 else []

    core = SimpleNamespace(
        index=0,
        config=CONFIG,
        deadline_ms=0,
        has_fence_deadline=False,
        discount_pause=lambda _: None,
        quorum_until_ms=0,
        view=lambda _: VIEW,
        handle=handle,
    )
    loop = Runtime(
        core=core,
        inbox=inbox,
        clock=runtime.SystemClock(),
        store=SlowStore(),
        log_record=lambda one: happened.append(one.cursor),
        take_heartbeats=tuple,
    )
    loop.register_handlers({})
    records = (entry(0).record,) * 500
    loop._turn(Committed(index=1, proposal=SimpleNamespace(at_ms=0), config=CONFIG, refusal=None, records=records))
    with mock.patch.object(runtime, "GcScheduler"):
        loop.run()

    assert happened.index("turn", 1) == 1 + runtime.LINES_PER_TURN_MAX
    assert [one for one in happened if one != "turn"] == [*range(1000, 1500)]


def test_the_history_has_the_events_of_a_configuration_that_is_visible(monkeypatch: pytest.MonkeyPatch) -> None:
    """The reader arrives after the core has applied an entry, but before the end of that turn."""
    monkeypatch.setattr(runtime, "CATCH_UP_MS", 60_000)
    store, reads = SlowStore(), []
    store.history = lambda **_: [entry(cursor) for _, cursors in store.saved for cursor in cursors]

    def handle(event, **_):
        core.index = 1
        reads.append(pool.submit(loop.history, after=0, limit=10))
        wait_until(lambda: reads[0].done() or loop._applied._waiters, "the reader has finished or is blocked")
        return []

    core = SimpleNamespace(
        index=0,
        config=CONFIG,
        has_fence_deadline=False,
        discount_pause=lambda _: None,
        quorum_until_ms=0,
        view=lambda _: VIEW,
        handle=handle,
    )
    loop = Runtime(
        core=core, inbox=Inbox(), clock=runtime.SystemClock(), store=store, log_record=print, take_heartbeats=tuple
    )
    monkeypatch.setattr(loop.secrets, "learn_from_history", lambda: None)
    records = (entry(0).record,)
    with ThreadPoolExecutor(1) as pool:
        loop._turn(Committed(index=1, proposal=SimpleNamespace(at_ms=0), config=CONFIG, refusal=None, records=records))
    loop._writer.close()

    assert [each.cursor for each in reads[0].result()] == [1000]


def test_queued_commands_share_a_turn_for_a_limited_time() -> None:
    """The core acts after MERGE_MS at the latest, and after the last event in any case."""
    inbox, clock, merged = Inbox(), mock.Mock(**{"now_ms.return_value": 0}), []
    count = runtime.MERGE_MS + 3

    def handle(event, *, more, **_):
        if isinstance(event, CommandArrived):
            merged.append(more)
            clock.now_ms.return_value += 1
        return [StopService(reason="enough")] if len(merged) == count else []

    core = SimpleNamespace(
        index=0,
        config=CONFIG,
        deadline_ms=0,
        has_fence_deadline=False,
        discount_pause=lambda _: None,
        quorum_until_ms=0,
        view=lambda _: VIEW,
        handle=handle,
    )
    loop = Runtime(core=core, inbox=inbox, clock=clock, store=SlowStore(), log_record=print, take_heartbeats=tuple)
    loop.register_handlers({})
    for number in range(count):
        inbox.put(CommandArrived(request=str(number), update=SetClusterProperties()))
    with mock.patch.object(runtime, "GcScheduler"):
        loop.run()

    assert merged == [*[True] * runtime.MERGE_MS, False, True, False]


def test_the_view_is_built_only_for_a_reader_and_shows_the_last_turn() -> None:
    clock, built = mock.Mock(**{"now_ms.return_value": 0}), []

    def view(now_ms):
        built.append(now_ms)
        return SimpleNamespace(node=NodeId(1), note="", at_ms=now_ms)

    core = SimpleNamespace(
        index=0,
        config=CONFIG,
        has_fence_deadline=False,
        discount_pause=lambda _: None,
        quorum_until_ms=250,
        view=view,
        handle=lambda *_, **__: [],
    )
    with mock.patch.object(runtime, "HistoryWriter"):
        loop = Runtime(
            core=core, inbox=Inbox(), clock=clock, store=SlowStore(), log_record=print, take_heartbeats=tuple
        )
    for now_ms in (100, 200):
        clock.now_ms.return_value = now_ms
        loop._turn(Tick())

    assert loop.holds_quorum()
    assert (loop.view().at_ms, loop.view().at_ms) == (200, 200)
    assert built == [0, 200]


def test_only_further_commands_of_other_nodes_wait_for_the_end_of_a_burst() -> None:
    """An assignment, or a change that a client of this node waits for, wakes the core at once."""

    def committed(proposer: int, author: Author) -> Committed:
        proposal = SimpleNamespace(proposer=proposer, author=author)
        return Committed(index=1, proposal=proposal, config=CONFIG, refusal=None, records=())

    remote = committed(2, Author(who="root"))
    inbox, clock = mock.Mock(**{"take.return_value": [remote]}), mock.Mock(**{"now_ms.return_value": 0})
    core = SimpleNamespace(index=0, config=CONFIG, deadline_ms=100, has_open_commands=False, view=lambda _: VIEW)
    with mock.patch.object(runtime, "HistoryWriter"):
        loop = Runtime(core=core, inbox=inbox, clock=clock, store=SlowStore(), log_record=print, take_heartbeats=tuple)
    loop._next_events()
    loop._next_events()

    first, second = (call.kwargs for call in inbox.take.call_args_list)
    assert first == {"timeout_s": 0.1, "can_wait": None}
    assert second["timeout_s"] == runtime.BURST_GAP_MS / 1000
    events = remote, committed(2, NOBODY), committed(1, Author(who="root")), Tick()
    assert [second["can_wait"](each) for each in events] == [True, False, False, False]


def burst_turns(arrivals: list[tuple[int, object]], deadline_ms: int = 1_000) -> list[tuple[int, str, bool]]:
    """Run the loop on events that arrive at these times. Return each turn's time, event and ``tick_follows``."""
    clock, turns, waiting = mock.Mock(**{"now_ms.return_value": 0}), [], list(arrivals)

    def take(*, timeout_s, can_wait):
        wake_ms = clock.now_ms.return_value + round(timeout_s * 1000)
        at_ms, events = (waiting[0][0], [waiting.pop(0)[1]]) if waiting and waiting[0][0] <= wake_ms else (wake_ms, [])
        clock.now_ms.return_value = at_ms
        return events

    def handle(event, *, now_ms, tick_follows, **_):
        core.index = getattr(event, "index", core.index)
        if now_ms >= core.deadline_ms:
            core.deadline_ms = 1_000
        if now_ms >= 1_000:
            return [StopService(reason="enough")]
        turns.append((now_ms, type(event).__name__, tick_follows))
        return []

    core = SimpleNamespace(
        index=0,
        config=CONFIG,
        deadline_ms=deadline_ms,
        has_fence_deadline=False,
        discount_pause=lambda _: None,
        quorum_until_ms=0,
        has_open_commands=False,
    )
    core.view, core.handle = lambda _: VIEW, handle
    inbox = SimpleNamespace(take=take)
    with mock.patch.object(runtime, "HistoryWriter"), mock.patch.object(runtime, "GcScheduler"):
        loop = Runtime(core=core, inbox=inbox, clock=clock, store=SlowStore(), log_record=print, take_heartbeats=tuple)
        loop.register_handlers({})
        loop.run()
    return turns[1:]


def own_change(index: int, author: Author = ROOT) -> Committed:
    proposal = SimpleNamespace(proposer=1, author=author, at_ms=0)
    return Committed(index=index, proposal=proposal, config=CONFIG, refusal=None, records=())


def test_in_a_burst_planning_waits_for_its_end_except_for_the_decisions_of_the_cluster() -> None:
    command = CommandArrived(request="r", update=SetClusterProperties(), author=ROOT)
    arrivals = [(1, command), (2, own_change(1)), (3, command), (4, own_change(2, NOBODY)), (5, own_change(3))]

    assert burst_turns(arrivals)[:6] == [
        (1, "CommandArrived", False),
        (2, "Committed", False),
        (3, "CommandArrived", True),
        (4, "Committed", False),
        (5, "Committed", True),
        (2 + runtime.BURST_GAP_MS, "Tick", False),
    ]


def test_planning_never_waits_beyond_the_deadline_of_the_core() -> None:
    turns = burst_turns([(1, own_change(1)), (2, own_change(2)), (3, own_change(3))], deadline_ms=3)

    assert turns[1:3] == [(2, "Committed", True), (3, "Committed", False)]


@pytest.mark.parametrize("has_open_commands", [False, True])
def test_in_a_burst_a_command_waits_only_for_the_commit_of_open_ones(has_open_commands: bool) -> None:
    inbox, clock = mock.Mock(**{"take.return_value": [own_change(1)]}), mock.Mock(**{"now_ms.return_value": 0})
    core = SimpleNamespace(index=0, config=CONFIG, deadline_ms=100, has_open_commands=has_open_commands)
    core.view = lambda _: VIEW
    with mock.patch.object(runtime, "HistoryWriter"):
        loop = Runtime(core=core, inbox=inbox, clock=clock, store=SlowStore(), log_record=print, take_heartbeats=tuple)
    loop._next_events()
    loop._next_events()

    command = CommandArrived(request="r", update=SetClusterProperties(), author=ROOT)
    assert inbox.take.call_args.kwargs["can_wait"](command) == has_open_commands
