"""System calls and clocks that the standard library lacks: prctl, inotify, UTS namespaces and a boot-time timer.

The pidfd and memfd calls are here too. Portable builds of Python, such as conda-forge's, are compiled against old
kernel headers and omit them.
"""

from __future__ import annotations

import contextlib
import ctypes
import os
import signal
import socket
import struct
import time
from collections.abc import Iterator, Sequence

LIBC = ctypes.CDLL(None, use_errno=True)

_quick = ctypes.PyDLL(None, use_errno=True)
"""For calls that return at once, where releasing and reacquiring the GIL would take longer than the call."""

_PR_SET_PDEATHSIG = 1
_PR_SET_TIMERSLACK = 29
_PR_GET_TIMERSLACK = 30
_PR_SET_CHILD_SUBREAPER = 36
_PR_GET_CHILD_SUBREAPER = 37
_CLONE_NEWUTS = 0x04000000
_TFD_TIMER_ABSTIME = 1
_TFD_NONBLOCK_CLOEXEC = 0o4000 | 0o2000000
_MFD_CLOEXEC = 1
_SO_ATTACH_FILTER = 26

# glibc has wrappers for these only since 2.36. The numbers are the same on all architectures but Alpha, IA-64 and MIPS.
_SYS_PIDFD_SEND_SIGNAL = 424
_SYS_PIDFD_OPEN = 434
_SYS_PIDFD_GETFD = 438


class _Timespec(ctypes.Structure):
    _fields_ = (("sec", ctypes.c_long), ("nsec", ctypes.c_long))


class _Itimerspec(ctypes.Structure):
    _fields_ = (("interval", _Timespec), ("value", _Timespec))


def _check(result: int, what: str) -> int:
    if result < 0:
        number = ctypes.get_errno()
        raise OSError(number, f"{what}: {os.strerror(number)}")
    return result


def _syscall(what: str, *arguments: int) -> int:
    return _check(_quick.syscall(*map(ctypes.c_long, arguments)), what)


def pidfd_open(pid: int) -> int:
    """Return a close-on-exec descriptor that becomes readable when the process exits. Raises ProcessLookupError."""
    return _syscall("pidfd_open", _SYS_PIDFD_OPEN, pid, 0)


def pidfd_send_signal(pidfd: int, number: int) -> None:
    """Send a signal to the process of a pidfd. Raises ProcessLookupError if it has been reaped."""
    _syscall("pidfd_send_signal", _SYS_PIDFD_SEND_SIGNAL, pidfd, number, 0, 0)


def pidfd_getfd(pidfd: int, descriptor: int) -> int:
    """Return a close-on-exec duplicate of a descriptor of the process of a pidfd."""
    # This call can wait for a lock of the other process, so it releases the GIL.
    return _check(LIBC.syscall(*map(ctypes.c_long, (_SYS_PIDFD_GETFD, pidfd, descriptor, 0))), "pidfd_getfd")


def memfd_create(name: str, *, inheritable: bool = False) -> int:
    """Return a descriptor of a new, empty file in memory. It is closed on exec unless it is ``inheritable``."""
    return _check(_quick.memfd_create(os.fsencode(name), 0 if inheritable else _MFD_CLOEXEC), "memfd_create")


def boottime_ms() -> int:
    """Return the milliseconds since boot, including suspend. The value is the same in all processes of the machine."""
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME) // 1_000_000


def boottime_s() -> float:
    """Return the same clock as :func:`boottime_ms`, in seconds."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def wall_ms() -> int:
    """Return the milliseconds since 1970, for display and histories. Safety never depends on them."""
    return time.time_ns() // 1_000_000


def monotonic_ms() -> int:
    """Return the monotonic clock in milliseconds. Call timeouts are measured with it."""
    return time.monotonic_ns() // 1_000_000


def become_subreaper() -> None:
    """Adopt orphaned descendants, so that a daemon cannot escape by forking twice."""
    _check(LIBC.prctl(_PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0), "prctl(PR_SET_CHILD_SUBREAPER)")


def die_with_parent(parent: int) -> None:
    """Have this process killed when the thread that has forked it ends, also if that has happened already."""
    _check(LIBC.prctl(_PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0), "prctl(PR_SET_PDEATHSIG)")
    if os.getppid() != parent:
        os.kill(os.getpid(), signal.SIGKILL)


def is_subreaper() -> bool:
    """Return whether this process adopts orphaned descendants."""
    value = ctypes.c_int()
    _check(LIBC.prctl(_PR_GET_CHILD_SUBREAPER, ctypes.byref(value), 0, 0, 0), "prctl(PR_GET_CHILD_SUBREAPER)")
    return bool(value.value)


def get_timer_slack() -> int:
    """Return the timer slack of the calling thread in nanoseconds."""
    return int(_quick.prctl(_PR_GET_TIMERSLACK, 0, 0, 0, 0))


def set_timer_slack(slack_ns: int) -> None:
    """Set the timer slack of the calling thread, which its future threads and processes inherit."""
    _quick.prctl(_PR_SET_TIMERSLACK, ctypes.c_ulong(slack_ns), 0, 0, 0)


def make_boottime_timer() -> int:
    """Return a disarmed, non-blocking timer descriptor on CLOCK_BOOTTIME."""
    return _check(LIBC.timerfd_create(time.CLOCK_BOOTTIME, _TFD_NONBLOCK_CLOEXEC), "timerfd_create")


def arm_boottime_timer(descriptor: int, at_ms: int) -> None:
    """Make the timer readable at ``at_ms`` of CLOCK_BOOTTIME, or at once if that has passed."""
    at_ms = max(at_ms, 1)  # A zero would disarm the timer.
    value = _Itimerspec(_Timespec(0, 0), _Timespec(at_ms // 1000, at_ms % 1000 * 1_000_000))
    _check(LIBC.timerfd_settime(descriptor, _TFD_TIMER_ABSTIME, ctypes.byref(value), None), "timerfd_settime")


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
        if LIBC.unshare(_CLONE_NEWUTS) < 0:
            yield
            return
        try:
            socket.sethostname(name)
            yield
        finally:
            _check(LIBC.setns(original, _CLONE_NEWUTS), "setns")
    finally:
        os.close(original)


def attach_socket_filter(wire: socket.socket, instructions: Sequence[tuple[int, int, int, int]]) -> None:
    """Have the kernel drop what a classic BPF program rejects. Raises OSError.

    Each instruction is its code, the jumps if true and if false, and its operand.
    """
    program = ctypes.create_string_buffer(b"".join(struct.pack("=HBBI", *instruction) for instruction in instructions))
    # The structure holds a pointer, so it uses native alignment.
    fields = struct.pack("@HP", len(instructions), ctypes.addressof(program))
    wire.setsockopt(socket.SOL_SOCKET, _SO_ATTACH_FILTER, fields)
