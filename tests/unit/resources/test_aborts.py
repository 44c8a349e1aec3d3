"""Wherever an abort strikes a call, the call returns, and what it shares with the rest of the monitor works on."""

import itertools
import queue
import subprocess
import sys
import threading
from types import SimpleNamespace

import pytest

from clussvc.model.errors import ClusterError
from clussvc.resources.monitor.board import CallBoard
from clussvc.resources.monitor.checkpoints import Checkpoints
from clussvc.resources.monitor.kernel import monotonic_ms
from clussvc.resources.monitor.loop import MainLoop
from clussvc.resources.monitor.marks import Marks
from clussvc.resources.monitor.spawner import Spawner, SpawnRequest
from clussvc.resources.monitor.watches import Watches
from clussvc.resources.monitor.workers import Call, CallAborted, CallKind, CallPool

WAIT_S = 20


def strikes(action):
    """Run it again and again, aborted one step later each time, and pause after each; at last it runs to its end."""
    for last in itertools.count():
        steps = itertools.count()

        def strike(frame, event, _, steps=steps, last=last):
            # Where the interpreter looks for exceptions from other threads.
            if event in ("call", "c_return") and frame.f_code.co_filename != __file__ and next(steps) == last:
                raise CallAborted

        try:
            sys.setprofile(strike)
            action()
        except CallAborted:
            yield last
        else:
            assert last, "it was never struck"
            return
        finally:
            sys.setprofile(None)


def ends(work):
    """Whether it does in another thread."""
    thread = threading.Thread(target=work, daemon=True)
    thread.start()
    thread.join(WAIT_S)
    return not thread.is_alive()


@pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning")
def test_a_call_that_starts_a_thread_returns(tmp_path):
    """As one does for an address with every question to the network."""
    pool = CallPool(lambda *_: None, CallBoard(tmp_path / "calls"))

    def work(now):
        while True:
            now.put(None)
            threading.Thread(target=int, daemon=True).start()
            pool.current().pause(0)  # A finalizer may have swallowed the exception.

    for _ in range(300):
        now = queue.SimpleQueue()
        call = pool.submit(Call(CallKind.ONLINE, None, lambda now=now: work(now), 1_000))
        now.get()
        call.abort()
        assert call.finished.wait(WAIT_S)


def test_an_abort_does_not_wait_for_a_steady_step_and_strikes_after_it():
    taken = []

    def step():
        assert ends(call.abort)
        taken.append("step")

    call = Call(CallKind.ONLINE, None, lambda: (call.steadily(step), taken.append("next")), 1_000)

    assert isinstance(call.run(), CallAborted)
    assert ["step"] == taken


def test_the_main_loop_is_woken_afterwards():
    loop = MainLoop()
    for step in strikes(lambda: loop.post(int)):
        loop.post(int)
        assert loop.selector.select(0), step
        loop.turn(0)


def test_the_main_loop_does_not_wait_for_who_was_ending_a_watch():
    loop = MainLoop()
    watches = Watches(loop, lambda *_: True)
    running = [True]

    def serve():
        while running:
            loop.turn(monotonic_ms() + 1_000)

    threading.Thread(target=serve, daemon=True).start()
    for step in strikes(lambda: watches.set("r", 999, None)):
        answer = queue.SimpleQueue()
        loop.post(lambda answer=answer: answer.put(True))
        assert answer.get(timeout=WAIT_S), step
    loop.post(running.clear)


def test_the_spawner_serves_on():
    spawner = Spawner(threading.Lock(), Marks(), lambda: None)
    spawner.start()
    request = SpawnRequest(
        resource="r", words=["true"], folder="/", environment={}, output=subprocess.DEVNULL, allowed=lambda: False
    )

    def ask():
        try:
            spawner.spawn(request)
        except ClusterError:
            return
        pytest.fail("it was not allowed")

    for step in strikes(ask):
        assert ends(ask), step


def test_files_are_still_saved(tmp_path):
    """The last look of a resource that goes offline waits for the regular one, and is aborted as its turn comes."""
    checkpoints = Checkpoints(tmp_path, lambda *_: None, list)
    slot = SimpleNamespace(spec=SimpleNamespace(resource="r", checkpoints=("one",)))
    saved = []
    checkpoints._save = saved.append
    checkpoints._online.add("r")
    for step in strikes(lambda: checkpoints.save_last(slot)):
        saved.clear()
        checkpoints._online.add("r")
        assert ends(lambda: checkpoints.look([slot])) and saved, step
