"""System calls and clocks that the standard library lacks: prctl, inotify, UTS namespaces and a boot-time timer."""

from __future__ import annotations

import contextlib
import ctypes
import os
import socket
import time
from collections.abc import Iterator

_libc = ctypes.CDLL(None, use_errno=True)

_quick = ctypes.PyDLL(None)
"""For calls that return at once, where releasing and reacquiring the GIL would take longer than the call."""

_PR_SET_TIMERSLACK = 29
_PR_GET_TIMERSLACK = 30
_PR_SET_CHILD_SUBREAPER = 36
_IN_MODIFY = 2
_CLONE_NEWUTS = 0x04000000
_TFD_TIMER_ABSTIME = 1
_TFD_NONBLOCK_CLOEXEC = 0o4000 | 0o2000000


class _Timespec(ctypes.Structure):
    _fields_ = (("sec", ctypes.c_long), ("nsec", ctypes.c_long))


class _Itimerspec(ctypes.Structure):
    _fields_ = (("interval", _Timespec), ("value", _Timespec))


def _check(result: int, what: str) -> int:
    if result < 0:
        number = ctypes.get_errno()
        raise OSError(number, f"{what}: {os.strerror(number)}")
    return result


def boottime_ms() -> int:
    """Return the milliseconds since boot, including suspend. The value is the same in all processes of the machine."""
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME) // 1_000_000


def boottime_s() -> float:
    """Return the same clock as :func:`boottime_ms`, in seconds."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def monotonic_ms() -> int:
    """Return the monotonic clock in milliseconds. Call timeouts are measured with it."""
    return time.monotonic_ns() // 1_000_000


def become_subreaper() -> None:
    """Adopt orphaned descendants, so that a daemon cannot escape by forking twice."""
    _check(_libc.prctl(_PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0), "prctl(PR_SET_CHILD_SUBREAPER)")


def get_timer_slack() -> int:
    """Return the timer slack of the calling thread in nanoseconds."""
    return int(_quick.prctl(_PR_GET_TIMERSLACK, 0, 0, 0, 0))


def set_timer_slack(slack_ns: int) -> None:
    """Set the timer slack of the calling thread, which its future threads and processes inherit."""
    _quick.prctl(_PR_SET_TIMERSLACK, ctypes.c_ulong(slack_ns), 0, 0, 0)


def make_inotify() -> int:
    """Return a non-blocking inotify descriptor."""
    return _check(_libc.inotify_init1(os.O_NONBLOCK | os.O_CLOEXEC), "inotify_init1")


def watch_changes(descriptor: int, path: str) -> None:
    """Watch a file, or the files in a directory, for writes."""
    _check(_libc.inotify_add_watch(descriptor, os.fsencode(path), _IN_MODIFY), "inotify_add_watch")


def make_boottime_timer() -> int:
    """Return a disarmed, non-blocking timer descriptor on CLOCK_BOOTTIME."""
    return _check(_libc.timerfd_create(time.CLOCK_BOOTTIME, _TFD_NONBLOCK_CLOEXEC), "timerfd_create")


def arm_boottime_timer(descriptor: int, at_ms: int) -> None:
    """Make the timer readable at ``at_ms`` of CLOCK_BOOTTIME, or at once if that has passed."""
    at_ms = max(at_ms, 1)  # A zero would disarm the timer.
    value = _Itimerspec(_Timespec(0, 0), _Timespec(at_ms // 1000, at_ms % 1000 * 1_000_000))
    _check(_libc.timerfd_settime(descriptor, _TFD_TIMER_ABSTIME, ctypes.byref(value), None), "timerfd_settime")


def raise_in_thread(ident: int, exception: type[BaseException]) -> None:
    """Raise ``exception`` in another thread before it runs its next Python instruction."""
    ctypes.pythonapi.PyThreadState_SetAsyncExc(ctypes.c_ulong(ident), ctypes.py_object(exception))


@contextlib.contextmanager
def private_host_name(name: str) -> Iterator[None]:
    """Give the processes that the calling thread starts in this block a UTS namespace with this host name.

    Does nothing if the name is empty or the system does not permit it.
    """
    if not name:
        yield
        return
    original = os.open("/proc/thread-self/ns/uts", os.O_RDONLY | os.O_CLOEXEC)
    try:
        if _libc.unshare(_CLONE_NEWUTS) < 0:
            yield
            return
        try:
            socket.sethostname(name)
            yield
        finally:
            _check(_libc.setns(original, _CLONE_NEWUTS), "setns")
    finally:
        os.close(original)
