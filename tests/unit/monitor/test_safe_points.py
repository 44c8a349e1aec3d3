"""An aborted call leaves no lock held, ends its loops, and does nothing but clean up."""

import contextlib
import importlib
import io
import logging
import os
import queue
import sys
import threading
import time
import weakref

import pytest

from clussvc.monitor.calls.workers import Call, CallAborted, CallKind, Latch
from tests.unit.monitor.test_aborts import WAIT_S, ends, strikes

ROUNDS = int(os.environ.get("CLUSSVC_TEST_ABORTS", "10"))


class Running:
    """A call in a thread that stays alive afterwards, as a worker does. A new thread could inherit its RLocks."""

    def __init__(self, work):
        self._messages = queue.SimpleQueue()
        self._leave = threading.Event()
        self.call = Call(CallKind.POLL, None, lambda: work(lambda: self._messages.put("ready")), 1_000)

    def _run(self):
        self._messages.put(self.call.run())
        self._leave.wait()

    def __enter__(self):
        threading.Thread(target=self._run, daemon=True).start()
        assert "ready" == self._messages.get(timeout=WAIT_S)
        return self

    def __exit__(self, *_):
        self._leave.set()

    def ends_aborted(self):
        outcome = self._messages.get(timeout=WAIT_S)
        if isinstance(outcome, Exception):
            raise outcome
        return isinstance(outcome, CallAborted)


class Locking:
    """The usual ways to use a lock. Each ``use_`` method blocks if an earlier one has left its lock held."""

    def __init__(self):
        self.lock = threading.Lock()
        self.condition = threading.Condition(self.lock)
        self.queue = queue.Queue()
        self.semaphore = threading.Semaphore()
        self.logger = logging.Logger("aborted")
        self.logger.addHandler(logging.StreamHandler(io.StringIO()))
        self.latch = Latch()
        self.latch.set()

    def __enter__(self):
        self.lock.acquire()
        return self

    def __exit__(self, *_):
        self.release()

    def release(self):
        os.getpid()
        self.lock.release()

    @contextlib.contextmanager
    def held(self):
        with self.lock:
            yield

    def use_with(self):
        with self.lock:
            return os.getpid()

    def use_finally(self):
        if not self.lock.acquire():
            return
        try:
            os.getpid()
        finally:
            with contextlib.suppress(OSError):
                os.close(-1)
            self.release()

    def use_handler(self):
        with contextlib.suppress(OSError):
            self.lock.acquire()
            try:
                os.close(-1)
            except BaseException:
                self.release()
                raise

    def use_class(self):
        with self:
            os.getpid()

    def use_generator(self):
        with self.held():
            os.getpid()

    def use_exit_stack(self):
        with contextlib.ExitStack() as stack:
            stack.enter_context(self.lock)

    def use_condition(self):
        with self.condition:
            self.condition.wait(0)

    def use_queue(self):
        self.queue.put(None)
        self.queue.get()

    def use_semaphore(self):
        with self.semaphore:
            os.getpid()

    def use_logging(self):
        self.logger.error("text")

    def use_latch(self):
        self.latch.wait(2 * WAIT_S)

    def use_import(self):
        sys.modules.pop("__hello__", None)
        importlib.import_module("__hello__")


USES = [name for name in vars(Locking) if name.startswith("use_")]


@pytest.mark.parametrize("name", ["use_with", "use_finally", "use_class", "use_generator", "use_condition"])
def test_a_call_that_is_aborted_while_it_waits_for_a_lock_releases_it(name):
    """Python raises an asynchronous exception between ``__enter__`` and the block."""
    locking = Locking()

    def work(ready):
        ready()
        getattr(locking, name)()

    locking.lock.acquire()
    with Running(work) as running:
        running.call.abort()
        locking.lock.release()

        assert running.ends_aborted()
        assert not locking.lock.locked()


@pytest.mark.parametrize("name", USES)
def test_an_abort_at_any_step_leaves_no_lock_held(name):
    use = getattr(Locking(), name)
    for step in strikes(use):
        assert ends(use), step


@pytest.mark.parametrize("name", USES)
def test_aborts_of_competing_calls_leave_no_lock_held(name):
    """Set CLUSSVC_TEST_ABORTS to a number of rounds for a stress test."""
    use = getattr(Locking(), name)

    def work(ready):
        ready()
        while True:
            with contextlib.suppress(KeyError):  # The other call has removed the module during the import.
                use()

    interval_s = sys.getswitchinterval()
    sys.setswitchinterval(0.0001)
    try:
        for _ in range(ROUNDS):
            with Running(work) as first, Running(work) as second:
                first.call.abort()
                second.call.abort()
                assert first.ends_aborted() and second.ends_aborted()
                assert ends(use)
    finally:
        sys.setswitchinterval(interval_s)


def test_the_outcome_keeps_no_variable_of_the_call_alive():
    """An open file would keep its disk from being unmounted."""
    files = weakref.WeakSet()

    def work():
        file = io.StringIO()
        files.add(file)
        call.abort()
        file.close()

    call = Call(CallKind.POLL, None, work, 1_000)
    outcome = call.run()

    assert isinstance(outcome, CallAborted) and not files


def compiled(body, **names):
    """Return a function without a source file. Its body runs under ``lock``."""
    indented = body.replace("\n", "\n  ")
    exec(f"def work(ready):\n with lock:\n  {indented}", names)
    return names["work"]


@pytest.mark.parametrize(
    "loop",
    [
        "ready()\nwhile True: pass",
        "ready()\nwhile True:\n pass",
        "ready()\nwhile ready: pass",
        "ready()\nwhile True:\n if not ready: break",
        "ready()\nwhile True:\n try: missing\n except NameError: pass",
        "ready()\nfor _ in iter(int, 1): pass",
        "ready()\nany(iter(lambda: time.sleep(0.001), 1))",
        "ready()\nany(zero for zero in iter(int, 1))",
        "try: pass\nfinally:\n ready()\n while True: time.sleep(0.001)",
    ],
)
def test_an_endless_loop_ends(loop):
    lock = threading.Lock()
    with Running(compiled(loop, lock=lock, time=time)) as running:
        running.call.abort()

        assert running.ends_aborted()
        assert not lock.locked()


@pytest.mark.parametrize(
    "code",
    [
        "ready(); block(); done.append(1)",
        "ready(); done.append(block())",
        "ready(); done.extend(*block())",
        "ready(); done[:] = block()",
        "ready(); list(map(lambda item: done.append(item), iter(block, None)))",
        "try: ready(); block().missing\nexcept AttributeError: done.append(1)",
        "try: ready(); block()\nfinally: int()\ndone.append(1)",
        "try: missing\nexcept: ready(); block(); done.append(1)",
        "try: ready(); block(); done.append(1)\nfinally: int()",
        "import weakref; weakref.ref(set(), lambda _: (ready(), block(), int())); done.append(1)",
        "with committing(): ready(); block()",
    ],
)
def test_a_call_takes_no_step_after_a_late_return(code):
    done = []
    answers = queue.SimpleQueue()

    @contextlib.contextmanager
    def committing():
        yield
        done.append(1)

    work = compiled(code, lock=threading.Lock(), done=done, block=answers.get, committing=committing)
    with Running(work) as running:
        running.call.abort()
        answers.put(["late"])

        assert running.ends_aborted()
        assert [] == done
