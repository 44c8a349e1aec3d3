"""Decides where an aborted call raises CallAborted. ``docs/decisions/aborts.md`` gives the reasons.

The exception takes the place of the call's next *action*, such as a function call or an assignment to an attribute.
There is none between taking a lock and entering the ``with`` or ``try`` block that releases it. Cleanup code and the
standard library's locking code run to their end first. A loop that meets no such point is ended at its head.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from types import FrameType
from typing import Final

from clussvc.monitor.calls import bytecode
from clussvc.system.syscalls import monotonic_ms

CLEANUP_LOOP_MS: Final = 200
"""How long cleanup code may continue before a loop in it is ended."""

_LOCKING_MODULES: Final = frozenset(
    {
        *("threading", "queue", "concurrent.futures._base", "concurrent.futures.thread", "logging", "contextlib"),
        *("importlib._bootstrap", "_frozen_importlib", "weakref", "_weakrefset"),
    }
)
"""Modules that pass locks from one function to another, or run as finalizers. What they call can be aborted."""
_CLEANUP_FUNCTIONS: Final = frozenset({"__exit__", "__del__", "_close_pipe_fds"})
"""The last is Popen's. If it fails, Popen closes the pipes again, although their numbers may have been reused."""


def abortable[T](work: Callable[[], T]) -> T:
    """Run the work of a call. There is no safe point outside this function."""
    return work()


def without_abort[T](step: Callable[[], T]) -> T:
    """Run a short step in any thread. There is no safe point inside this function."""
    return step()


def has_safe_points(frame: FrameType) -> bool:
    """Return whether an abort may be raised in this function at all."""
    return frame.f_globals.get("__name__") not in _LOCKING_MODULES


class SafePoints:
    """Follows the instructions of one aborted call, in the functions that have safe points."""

    def __init__(self) -> None:
        self._since_ms: int | None = None
        self._offsets: dict[FrameType, int] = {}
        self._jumps_back: Counter[tuple[FrameType, int]] = Counter()

    def is_reached(self, frame: FrameType) -> bool:
        """Return whether an exception may replace the frame's next instruction. Call this for every instruction."""
        if self._since_ms is None:
            self._since_ms = monotonic_ms()
        is_loop_head = self._note_position(frame)
        if not is_loop_head and not bytecode.is_action(frame):
            return False
        stack = _abortable_stack(frame)
        if any(map(_cleans_up, stack)):
            return is_loop_head and monotonic_ms() - self._since_ms >= CLEANUP_LOOP_MS
        return bool(stack)

    def _note_position(self, frame: FrameType) -> bool:
        """Return whether the frame has jumped back here repeatedly. A single jump may be the end of a handler."""
        if bytecode.instruction_name(frame) == "NOP":
            return False  # The compiler leaves some of them outside the enclosing ``try`` block.
        previous = self._offsets.get(frame, -1)
        self._offsets[frame] = frame.f_lasti
        if frame.f_lasti > previous:
            return False
        self._jumps_back[frame, frame.f_lasti] += 1
        return self._jumps_back[frame, frame.f_lasti] > 1


def _abortable_stack(innermost: FrameType) -> list[FrameType]:
    """Return the frames up to ``abortable``; none if the thread is outside it, or inside ``without_abort``."""
    stack = []
    frame: FrameType | None = innermost
    while frame is not None and frame.f_code is not without_abort.__code__:
        stack.append(frame)
        if frame.f_code is abortable.__code__:
            return stack
        frame = frame.f_back
    return []


def _cleans_up(frame: FrameType) -> bool:
    if frame.f_code.co_qualname == "_GeneratorContextManager.__exit__":
        return False  # What follows the ``yield`` may be a commit. The generator's own blocks show what is cleanup.
    return frame.f_code.co_name in _CLEANUP_FUNCTIONS or bytecode.is_in_cleanup_block(frame)
