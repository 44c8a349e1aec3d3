"""Worker threads for the entry points of resources: one call occupies one thread, so a hung call delays nobody.

Threads are made when they are needed and end after a while without work. Calls that stop something run at once; those
that start something or look at it take turns (:mod:`clussvc.resources.monitor.turns`), so that many at once do not
hinder each other. A call that is no longer wanted is *aborted*: an exception is raised in its thread before its next
step of Python code, so it can do nothing more even if the system call it sits in returns much later. Calls that are
under way stand on the board (:mod:`clussvc.resources.monitor.board`).

An abort may strike between any two calls of functions, and then leaves an Event, a Condition or a Future locked. So
what calls share with the threads of the monitor is a plain lock in a ``with``, or a SimpleQueue. A finalizer that
happens to run swallows the exception; the call is then still refused every start, and ends at its next pause.
"""

from __future__ import annotations

import _imp
import contextlib
import queue
import threading
from collections.abc import Callable
from enum import Enum, unique
from typing import Final, TypeAlias

from clussvc.model.ids import ResourceId
from clussvc.resources.monitor.board import CallBoard
from clussvc.resources.monitor.kernel import monotonic_ms, raise_in_thread
from clussvc.resources.monitor.processes import children_of_thread
from clussvc.resources.monitor.turns import Turns

IDLE_S: Final = 30.0
"""After this long without work a thread ends."""
STARTS_AT_ONCE: Final = 16
"""Young calls that start or stop a resource, at the same time; the node file may say otherwise."""
STARTS_YOUNG_MS: Final = 200
POLLS_AT_ONCE: Final = 2
"""Few: most polls take less than waking another thread."""
POLLS_YOUNG_MS: Final = 20

_here = threading.local()
_start_thread = threading.Thread.start


@unique
class CallKind(Enum):
    """Which entry point a call runs; the value is how it is named to people."""

    OPEN = "open"
    ONLINE = "online"
    OFFLINE = "offline"
    RELOAD = "reload"
    POLL = "looks_alive or is_alive"
    EVENT = "event handler"
    TERMINATE = "terminate"
    CLOSE = "close"
    INTERNAL = "internal work"


class CallAborted(BaseException):
    """Raised inside a call that is no longer wanted. Not an Exception, so that entry points do not swallow it."""


Outcome: TypeAlias = object
"""What the call returned, or the exception that it raised."""


class Done:
    """Something that happens once and can be waited for. An Event that costs nothing as long as nobody waits."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._lock.acquire()

    def set(self) -> None:
        """It has happened; once only."""
        self._lock.release()

    def is_set(self) -> bool:
        """Whether it has happened."""
        return not self._lock.locked() or self.wait(0)

    def wait(self, timeout_s: float) -> bool:
        """Wait until it has happened; False when it took too long."""
        if not self._lock.acquire(timeout=timeout_s):
            return False
        self._lock.release()
        return True


class Call:
    """One call of an entry point."""

    def __init__(self, kind: CallKind, resource: ResourceId | None, work: Callable[[], object], limit_ms: int) -> None:
        self.kind = kind
        self.resource = resource
        self.work = work
        self.limit_ms = limit_ms
        self.aborted = False
        self.begun = False
        """Something of it may have run. One that was aborted before that never will."""
        self.since_ms: int | None = None
        """From when its limit counts: it has a thread since then, or has told of progress. None: it waits its turn."""
        self.overrun = False
        self.finished = Done()
        self._unwanted = Done()
        self.native_id = 0
        self.adopt: Callable[[set[int]], None] | None = None
        """Told, before the outcome is, which processes the call forked by itself and left running."""
        self._before: set[int] = set()
        self._lock = threading.Lock()
        self._steady = False
        """An abort is left for the call itself to find."""
        self._ident: int | None = None

    def abort(self) -> None:
        """The result is not wanted any more, and no further step is to be taken."""
        with self._lock:
            if not self.aborted:
                self.aborted = True
                if self._ident is not None and not self._steady:
                    raise_in_thread(self._ident, CallAborted)
                self._unwanted.set()

    def steadily(self, step: Callable[[], None]) -> None:
        """Take a short step, in the thread of the call; an abort that comes meanwhile strikes after it."""
        with self._lock:
            self._steady, before = True, self.aborted
        try:
            step()
        finally:
            with self._lock:
                self._steady, after = False, self.aborted
            if after and not before:
                raise CallAborted

    def pause(self, pause_ms: int) -> None:
        """Let time pass, in the thread of the call. Ends at once when it is aborted, by CallAborted."""
        if self._unwanted.wait(pause_ms / 1000):
            raise CallAborted

    def run(self) -> Outcome:
        """Called once, by its worker thread."""
        with self._lock:
            if self.aborted:
                return CallAborted()
            self.begun = True
            self._ident = threading.get_ident()
            self.native_id = threading.get_native_id()
            self._before = children_of_thread(self.native_id)
        try:
            return self.work()
        except CallAborted as aborted:
            return aborted
        except Exception as error:  # noqa: BLE001 -- whatever an entry point raises is the outcome of its call
            return error
        except SystemExit as error:
            return RuntimeError(f"it asked the monitor to exit ({error})")
        finally:
            with self._lock:
                self._ident = None

    def forked(self) -> set[int]:
        """What its thread forked by itself since the call began. Meaningful until ``finished``."""
        return children_of_thread(self.native_id) - self._before if self.native_id else set()

    def hand_over(self) -> None:
        """Tell whom it leaves running."""
        if self.adopt is not None and self.native_id:
            self.adopt(self.forked())


class CallPool:
    """Runs calls; ``done(call, outcome)`` is called in the worker's thread, at least once for each call."""

    def __init__(
        self,
        done: Callable[[Call, Outcome], None],
        board: CallBoard,
        starts_at_once: int = STARTS_AT_ONCE,
        wear: Callable[[ResourceId | None], None] = lambda _: None,
    ) -> None:
        """``wear`` marks what the calling thread starts from then on as coming from a resource."""
        self._done = done
        self._board = board
        self._wear = wear
        self._polls: Turns[Call] = Turns(POLLS_AT_ONCE, POLLS_YOUNG_MS)
        self._starts: Turns[Call] = Turns(starts_at_once, STARTS_YOUNG_MS)
        self._queue: queue.SimpleQueue[Call] = queue.SimpleQueue()
        self._lock = threading.Lock()
        self._idle = 0
        _steady_thread_starts()

    def submit_in_turn(self, call: Call) -> Call:
        """Run ``call`` when its turn has come."""
        with self._lock:
            self._turns_of(call).wait(call)
        self.look()
        return call

    def withdraw(self, call: Call) -> bool:
        """Take back a call that still waits for its turn; False when it runs already."""
        with self._lock:
            return self._turns_of(call).withdraw(call)

    def look(self) -> None:
        """Begin the calls whose turn has come; for the main loop at ``look_ms``."""
        for turns in (self._starts, self._polls):
            while True:
                with self._lock:
                    call = turns.next(monotonic_ms())
                if call is None:
                    break
                self.submit(call)

    @property
    def look_ms(self) -> int | None:
        """When to look although no call returns."""
        with self._lock:
            times = [at_ms for turns in (self._starts, self._polls) if (at_ms := turns.look_ms) is not None]
        return min(times, default=None)

    def _turns_of(self, call: Call) -> Turns[Call]:
        return self._polls if call.kind is CallKind.POLL else self._starts

    def submit(self, call: Call) -> Call:
        """Run ``call`` at once, in an idle thread or a new one."""
        call.since_ms = monotonic_ms()
        with self._lock:
            if self._idle > 0:
                self._idle -= 1
                fresh = False
            else:
                fresh = True
        if fresh:
            threading.Thread(target=self._work, args=(call,), name="worker", daemon=True).start()
        else:
            self._queue.put(call)
        return call

    def current(self) -> Call | None:
        """The call that the calling thread runs."""
        return getattr(_here, "call", None)

    def _work(self, first: Call) -> None:
        call: Call | None = first
        while call is not None:
            self._serve(call)
            call = self._next(call)

    def _serve(self, call: Call) -> None:
        """Run a call and tell its outcome, though an abort may strike at any step on the way out."""
        outcome: Outcome = CallAborted()
        try:
            _here.call = call
            slot = self._board.write(call.resource)
            self._wear(call.resource)
            try:
                outcome = call.run()
            finally:
                self._wear(None)
                self._board.erase(slot)
        except CallAborted:
            pass
        while True:
            try:
                _here.call = None
                _free_imports()
                call.hand_over()
                self._done(call, outcome)
                call.finished.set()
            except CallAborted:
                continue
            return

    def _next(self, last: Call) -> Call | None:
        with self._lock:
            turns = self._turns_of(last)
            turns.over(last)
            call = turns.next(monotonic_ms())
            if call is not None:
                call.since_ms = monotonic_ms()
                return call
            self._idle += 1
        while True:
            with contextlib.suppress(queue.Empty):
                return self._queue.get(timeout=IDLE_S)
            if children_of_thread(threading.get_native_id()):
                continue  # They would pass for orphans; see the module ``reaper``.
            with self._lock:
                if self._idle > 0:
                    self._idle -= 1
                    return None
            # Somebody has counted on this thread just now.
            return self._queue.get()


def _steady_thread_starts() -> None:
    """From now on no call is aborted while it starts a thread, be it in a script or a library.

    Until a new thread runs, Python 3.11 knows it under the number of its maker. It would get the exception and die, and
    the call would wait for ever to hear that it has started.
    """

    def start(thread: threading.Thread) -> None:
        call: Call | None = getattr(_here, "call", None)
        if call is None:
            _start_thread(thread)
        else:
            call.steadily(lambda: _start_thread(thread))

    threading.Thread.start = start  # type: ignore[method-assign, assignment]


def _free_imports() -> None:
    """An abort that meets an import can leave the interpreter's lock of all imports with this thread."""
    with contextlib.suppress(RuntimeError):  # It is another thread's.
        while _imp.lock_held():
            _imp.release_lock()
