"""Makes a running thread call a function before each of its Python instructions, as a debugger does when it attaches.

Nothing is traced until ``start``. ``sys.monitoring`` applies to code, so other threads are slower while one is traced.
"""

from __future__ import annotations

import ctypes
import sys
import threading
from collections.abc import Callable
from types import CodeType, FrameType
from typing import Final

Selection = Callable[[FrameType], bool]
"""A module-level function that returns whether the code of a frame is traced."""

_own_state: Final = ctypes.PYFUNCTYPE(ctypes.c_void_p)(("PyThreadState_Get", ctypes.pythonapi))
_frame_of: Final = ctypes.PYFUNCTYPE(ctypes.py_object, ctypes.c_void_p)(("PyThreadState_GetFrame", ctypes.pythonapi))
"""``sys._current_frames`` visits all threads, which adds up when hundreds of tracers start at once."""

_lock: Final = threading.RLock()
"""Reentrant, because a traced thread may start the tracer of another."""
_started: Final[dict[int, ThreadTracer]] = {}


class ThreadTracer:
    """Traces the thread that has created it. That thread must call ``stop`` before it exits."""

    on_instruction: Callable[[FrameType], None]
    covers: Selection

    def __init__(self) -> None:
        self._ident = threading.get_ident()
        self._state: int = _own_state()
        self._hooks = _Hooks()

    def start(self, on_instruction: Callable[[FrameType], None], covers: Selection) -> None:
        """Trace the functions that ``covers`` selects, from their next instruction on. Any thread may call this.

        ``on_instruction`` may call ``stop`` and raise an exception, which then takes the place of the instruction.
        """
        self.on_instruction = on_instruction
        self.covers = covers
        with _lock:
            _started[self._ident] = self
            self._hooks.install(covers)
            # The thread may run meanwhile, so repeat until a look at its stack finds nothing new.
            while frames := [frame for frame in _stack_of(self._state) if self._lacks(frame)]:
                for frame in frames:
                    self._hooks.add(frame)

    def stop(self) -> None:
        """Stop tracing, if it was started. Only the traced thread may call this."""
        if _started.pop(self._ident, None) is not None:
            with _lock:
                self._hooks.remove()

    def enter(self, frame: FrameType) -> None:
        """Extend the tracing to a function that the thread enters or resumes."""
        if self._lacks(frame):
            self._hooks.add(frame)

    def _lacks(self, frame: FrameType) -> bool:
        return self.covers(frame) and not self._hooks.has(frame)


def _stack_of(state: int) -> list[FrameType]:
    """Return the frames of a thread, except those of this module."""
    frames = []
    frame = _frame_of(state)
    while frame is not None:
        if frame.f_globals is not globals():
            frames.append(frame)
        frame = frame.f_back
    return frames


_EVENTS: Final = sys.monitoring.events
_TOOL: Final = 4
"""An id that is not reserved for debuggers, coverage tools, profilers or optimizers."""
_selections: Final[set[Selection]] = set()
"""All that were ever used. Code that none of them covers runs at full speed."""
_users: Final[dict[int, set[_Hooks]]] = {}
"""The hooks that need each code object, by its id. Two loads of a script have equal, but separate, code."""


class _Hooks:
    """The events of ``sys.monitoring`` that one thread needs."""

    def __init__(self) -> None:
        self._codes: dict[int, CodeType] = {}

    def install(self, covers: Selection) -> None:
        sys.monitoring.set_events(_TOOL, _EVENTS.PY_START | _EVENTS.PY_RESUME | _EVENTS.PY_THROW)
        if covers not in _selections:
            _selections.add(covers)
            sys.monitoring.restart_events()

    def has(self, frame: FrameType) -> bool:
        return id(frame.f_code) in self._codes

    def add(self, frame: FrameType) -> None:
        code = frame.f_code
        with _lock:
            sys.monitoring.set_local_events(_TOOL, code, _EVENTS.INSTRUCTION)
            _users.setdefault(id(code), set()).add(self)
            self._codes[id(code)] = code

    def remove(self) -> None:
        while self._codes:
            key, code = self._codes.popitem()
            _users[key].remove(self)
            if not _users[key]:
                del _users[key]
                sys.monitoring.set_local_events(_TOOL, code, _EVENTS.NO_EVENTS)
        if not _started:
            sys.monitoring.set_events(_TOOL, _EVENTS.NO_EVENTS)


def _on_entry(_code: CodeType, _offset: int) -> object:
    frame = sys._getframe(1)
    tracer = _started.get(threading.get_ident())
    if tracer is not None:
        tracer.enter(frame)
    for covers in tuple(_selections):
        if covers(frame):
            return None
    return sys.monitoring.DISABLE


def _on_throw(_code: CodeType, _offset: int, _thrown: BaseException) -> None:
    tracer = _started.get(threading.get_ident())
    if tracer is not None:
        tracer.enter(sys._getframe(1))


def _on_instruction(_code: CodeType, _offset: int) -> None:
    tracer = _started.get(threading.get_ident())
    if tracer is not None and tracer.covers(sys._getframe(1)):
        tracer.on_instruction(sys._getframe(1))


sys.monitoring.use_tool_id(_TOOL, "clussvc")
sys.monitoring.register_callback(_TOOL, _EVENTS.PY_START, _on_entry)
sys.monitoring.register_callback(_TOOL, _EVENTS.PY_RESUME, _on_entry)
sys.monitoring.register_callback(_TOOL, _EVENTS.PY_THROW, _on_throw)
sys.monitoring.register_callback(_TOOL, _EVENTS.INSTRUCTION, _on_instruction)
