"""The queue whose timeout always ends."""

import contextlib
import queue
import re
import threading
from pathlib import Path

import pytest

from clussvc.system.timed_queue import TimedQueue
from tests.unit.monitor.test_aborts import WAIT_S, ends, strikes

ROOT = Path(__file__).resolve().parents[3]


@pytest.mark.parametrize("timeout_s", [-1, 0, 1e-9])
def test_a_timeout_that_passes_before_the_wait_ends_it(timeout_s):
    """With 1 ns, a SimpleQueue of Python 3.11 blocks for ever."""
    timeouts = []

    def wait_repeatedly():
        for _ in range(20_000):
            try:
                TimedQueue().get(timeout_s)
            except queue.Empty:
                timeouts.append(True)

    assert ends(wait_repeatedly)
    assert len(timeouts) == 20_000


def test_the_items_of_each_writer_arrive_in_order():
    items = TimedQueue()

    def write(writer):
        for number in range(5_000):
            items.put((writer, number))

    received = {"a": [], "b": [], "c": []}
    for writer in received:
        threading.Thread(target=write, args=(writer,)).start()
    for _ in range(15_000):
        writer, number = items.get(WAIT_S)
        received[writer].append(number)

    assert received == {writer: list(range(5_000)) for writer in "abc"}


def test_an_aborted_writer_leaves_no_item_without_a_wakeup():
    items = TimedQueue()
    added = 0

    for step in strikes(lambda: items.put("item")):
        wakes_reader = items._wakeup.acquire(blocking=False)
        with contextlib.suppress(queue.Empty):
            items.get(0)
            added += 1
            assert wakes_reader, step

    assert added


def test_no_simple_queue_is_read_with_a_timeout():
    """The exception is an idle worker of the pool, which would merely wait for its next call instead of exiting."""
    modules = []
    for package in ("clussvc", "cluster_cli", "resource_scripts"):
        for path in (ROOT / package).rglob("*.py"):
            source = path.read_text()
            if "SimpleQueue" in source and re.search(r"\.get\(.*\btimeout=", source):
                modules.append(str(path.relative_to(ROOT)))

    assert modules == ["clussvc/monitor/calls/workers.py"]
