"""Queries of one method take turns while they compute."""

import threading

from clussvc.admin.serving import admission
from clussvc.admin.serving.admission import QUERY_TURNS, QueryTurns


def holders(turns, work):
    """Start threads that hold all turns while they do the work."""
    started = threading.Barrier(QUERY_TURNS + 1)

    def hold():
        holder = object()
        assert turns.take(holder)
        started.wait()
        work()
        turns.give_back(holder)

    threads = [threading.Thread(target=hold, daemon=True) for _ in range(QUERY_TURNS)]
    for thread in threads:
        thread.start()
    started.wait()
    return threads


def test_a_query_waits_while_others_compute(monkeypatch):
    monkeypatch.setattr(admission, "WAIT_S", 0.2)
    monkeypatch.setattr(admission, "BLOCKED_CPU_S_MAX", 0)  # A busy machine may give the holders no processor.
    turns = QueryTurns()
    done = threading.Event()
    threads = holders(turns, done.wait)

    assert not turns.take("late")
    done.set()
    for thread in threads:
        thread.join()
    assert turns.take("late")


def test_blocked_queries_lose_their_turns():
    turns = QueryTurns()
    done = threading.Event()
    threads = holders(turns, done.wait)

    assert turns.take("late")

    assert all(thread.is_alive() for thread in threads)
    done.set()
