"""Aborted calls: wherever an abort arrives, the call returns and the monitor's shared state keeps working."""

import itertools
import os
import queue
import subprocess
import sys
import threading
from types import SimpleNamespace

import pytest

from clussvc.model.errors import ClusterError
from clussvc.monitor.calls.safe_points import without_abort
from clussvc.monitor.calls.workers import Call, CallAborted, CallKind, CallPool
from clussvc.monitor.checkpoints import CheckpointManager
from clussvc.monitor.fd_watcher import FdWatcher
from clussvc.monitor.main_loop import MainLoop
from clussvc.monitor.process.spawner import Spawner, SpawnRequest
from clussvc.monitor.process.tags import ProcessTags
from clussvc.plugin.monitor_link.active_calls import ActiveCalls
from clussvc.system.process.procfs import open_files, stat_fields
from clussvc.system.syscalls import monotonic_ms
from tests.waiting import wait_until

WAIT_S = 20


def strikes(action):
    """Run ``action`` repeatedly, aborting it one step later each time and yielding after each, until it completes."""
    for last in itertools.count():
        call = _struck_call(action, last)
        outcome = call.run()
        assert not isinstance(outcome, Exception), outcome
        if not call.aborted:
            assert last, "it was never struck"
            return
        yield last


def _struck_call(action, last):
    steps = itertools.count()

    def strike(_frame, _event, _argument):
        if next(steps) == last:
            call.abort()

    def work():
        try:
            sys.setprofile(strike)
            action()
        finally:
            sys.setprofile(None)

    call = Call(CallKind.POLL, None, work, 1_000)
    return call


def ends(work):
    """Return whether ``work`` finishes when run in another thread."""
    thread = threading.Thread(target=work, daemon=True)
    thread.start()
    thread.join(WAIT_S)
    return not thread.is_alive()


def test_an_aborted_call_that_starts_threads_returns(tmp_path):
    """The address types start a thread for every network query."""
    pool = CallPool(lambda *_: None, ActiveCalls(tmp_path / "calls"))

    def work(now):
        while True:
            now.put(None)
            threading.Thread(target=int, daemon=True).start()

    for _ in range(300):
        now = queue.SimpleQueue()
        call = pool.submit(Call(CallKind.ONLINE, None, lambda now=now: work(now), 1_000))
        now.get()
        call.abort()
        assert call.finished.wait(WAIT_S)


def test_an_abort_during_an_open_leaks_no_descriptor(tmp_path):
    """A descriptor that a health check has lost would keep its disk from being unmounted."""
    pool = CallPool(lambda *_: None, ActiveCalls(tmp_path / "calls"))
    fifo, opening = tmp_path / "fifo", queue.SimpleQueue()
    os.mkfifo(fifo)

    def work():
        opening.put(None)
        os.close(os.open(fifo, os.O_RDONLY))

    call = pool.submit(Call(CallKind.POLL, None, work, 1_000))
    opening.get()
    wait_until(lambda: stat_fields(f"self/task/{call.native_id}")[0] == b"S", "the open waits for a writer")
    call.abort()
    with open(fifo, "rb+", buffering=0):
        assert call.finished.wait(WAIT_S)

    assert str(fifo) not in open_files(os.getpid())


def test_an_abort_during_a_protected_step_is_deferred_without_blocking():
    taken = []

    def step():
        assert ends(call.abort)
        taken.append("step")

    call = Call(CallKind.ONLINE, None, lambda: (without_abort(step), taken.append("next")), 1_000)

    assert isinstance(call.run(), CallAborted)
    assert ["step"] == taken


def test_the_main_loop_can_be_woken_after_an_aborted_post():
    loop = MainLoop()
    for step in strikes(lambda: loop.post(int)):
        loop.post(int)
        assert loop.selector.select(0), step
        loop.run_once(0)


def test_the_main_loop_survives_an_aborted_removal_of_a_watch():
    loop = MainLoop()
    watches = FdWatcher(loop, lambda *_: True)
    running = [True]

    def serve():
        while running:
            loop.run_once(monotonic_ms() + 1_000)

    threading.Thread(target=serve, daemon=True).start()
    for step in strikes(lambda: watches.set("r", 999, None)):
        answer = queue.SimpleQueue()
        loop.post(lambda answer=answer: answer.put(True))
        assert answer.get(timeout=WAIT_S), step
    loop.post(running.clear)


def test_the_spawner_survives_an_aborted_request():
    spawner = Spawner(threading.Lock(), ProcessTags(), lambda: None)
    spawner.start()
    request = SpawnRequest(
        resource="r", argv=["true"], directory="/", environment={}, output=subprocess.DEVNULL, allowed=lambda: False
    )

    def ask():
        try:
            spawner.spawn(request, lambda _: None)
        except ClusterError:
            return
        pytest.fail("it was not allowed")

    for step in strikes(ask):
        assert ends(ask), step


def test_checkpoints_are_still_saved_after_an_aborted_final_scan(tmp_path):
    """The final scan waits for the regular one, and may be aborted just as it gets the lock."""
    checkpoints = CheckpointManager(tmp_path, lambda *_: None, list)
    slot = SimpleNamespace(spec=SimpleNamespace(resource="r", checkpoints=("one",)))
    saved = []
    checkpoints._save = saved.append
    checkpoints._online.add("r")
    for step in strikes(lambda: checkpoints.save_last(slot)):
        saved.clear()
        checkpoints._online.add("r")
        assert ends(lambda: checkpoints.scan([slot])) and saved, step
