"""Readers of /proc (proc(5)). A process may exit at any moment, so each function states what it does then."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from clussvc.system.syscalls import boottime_s

_STATES: Final = {b"R": "runnable", b"S": "sleeping", b"D": "in uninterruptible sleep", b"T": "stopped", b"Z": "dead"}
_PF_EXITING: Final = 0x4
# Positions in the result of stat_fields.
_VSIZE: Final = 20
_START_CODE: Final = 23
_ENV_START: Final = 47
_ENV_END: Final = 48


def boot_id() -> str:
    """Return an id that changes with every boot of the machine. Raises OSError."""
    return Path("/proc/sys/kernel/random/boot_id").read_text().strip()


def all_processes() -> list[int]:
    """Return the pids of all processes, in ascending order."""
    return sorted(int(name) for name in os.listdir("/proc") if name.isdecimal())


def process_directories() -> set[tuple[str, int]]:
    """Return the name and inode of each process's directory. A process that reuses a pid gets another inode."""
    with os.scandir("/proc") as listing:
        return {(entry.name, entry.inode()) for entry in listing if entry.name.isdecimal()}


def fork_count() -> int | None:
    """Return how many processes and threads the machine has created since its boot, or None if that is unknown."""
    try:
        with open("/proc/stat", "rb", buffering=0) as stat:
            return int(stat.read().partition(b"\nprocesses ")[2].partition(b"\n")[0]) or None
    except OSError, ValueError:
        return None


def other_processes() -> list[int]:
    """Return the pids of all processes except this one."""
    own = os.getpid()
    return [pid for pid in all_processes() if pid != own]


def stat_fields(task: int | str) -> list[bytes]:
    """Return the ``stat`` fields of a process, or of a thread as ``PID/task/TID``, from the state on. Raises OSError.

    The program name before them may contain anything, so they are counted from its closing parenthesis.
    """
    with open(f"/proc/{task}/stat", "rb", buffering=0) as stat:
        return stat.read(4096).rpartition(b") ")[2].split()


def environment_of(pid: int) -> list[bytes]:
    """Return the initial environment of a process as ``NAME=value`` entries; none if it cannot be read."""
    try:
        with open(f"/proc/{pid}/environ", "rb", buffering=0) as environ:
            return environ.read().split(b"\0")
    except OSError:
        return []


def environment_is_pending(pid: int) -> bool:
    """Return whether an environment that was read as empty should be read again; False if the process has exited.

    During execve(2), it is empty until the kernel has loaded the new program and noted the address of its code.
    """
    try:
        fields = stat_fields(pid)
        has_memory = fields[_VSIZE] != b"0"
        is_loaded = fields[_START_CODE] != b"0"
        is_empty = fields[_ENV_START] == fields[_ENV_END]
    except OSError, IndexError:
        return False
    return has_memory and not (is_loaded and is_empty)


def cgroup_of(process: int | str) -> str:
    """Return a process's cgroup v2 path, such as ``/system.slice/clussvc.service``; empty if there is none."""
    with contextlib.suppress(OSError):
        for line in Path(f"/proc/{process}/cgroup").read_text().splitlines():
            if line.startswith("0::"):
                return line.removeprefix("0::")
    return ""


def open_files(pid: int) -> Iterator[str]:
    """Yield what the descriptors of a process refer to, such as ``socket:[1234]``. Raises OSError."""
    for descriptor in os.listdir(f"/proc/{pid}/fd"):
        with contextlib.suppress(FileNotFoundError):
            yield os.readlink(f"/proc/{pid}/fd/{descriptor}")


def describe_process(pid: int) -> str:
    """Return the name and pid of a process for messages."""
    with contextlib.suppress(OSError), open(f"/proc/{pid}/comm", encoding="utf-8", errors="replace") as file:
        return f"{file.read().strip()} (process {pid})"
    return f"process {pid}"


def describe_state(pid: int) -> str:
    """Return the state of a process for messages, with the kernel function in which it waits; "gone" if it is."""
    try:
        fields = stat_fields(pid)
        state = _STATES.get(fields[0], f"in state {fields[0].decode()}")
        if fields[0] != b"Z" and int(fields[6]) & _PF_EXITING:
            state = f"exiting and {state}"
    except OSError, IndexError:
        return "gone"
    with contextlib.suppress(OSError):
        function = Path(f"/proc/{pid}/wchan").read_text()
        if fields[0] in (b"S", b"D") and function not in ("", "0"):
            return f"{state} ({function})"
    return state


def entries(directory: str) -> list[str]:
    """Return the paths in a directory; none if it has disappeared."""
    try:
        return [f"{directory}/{name}" for name in os.listdir(directory)]
    except OSError:
        return []


def link_target(link: str) -> str:
    """Return the target of a link; empty if it has disappeared."""
    try:
        return os.readlink(link)
    except OSError:
        return ""


def run_delay_s(pid: int) -> float:
    """Return how long the main thread of a process has waited for a processor; 0 if that is unknown."""
    try:
        return int(Path(f"/proc/{pid}/schedstat").read_bytes().split()[1]) / 1e9
    except OSError:
        return 0.0


def machine_up_ms() -> int:
    """Return the time since process 1 started, which is also correct in a container."""
    return round(1000 * (age_s(1) or boottime_s()))


def age_s(pid: int) -> float:
    """Return the time since a process started; 0 if that is unknown."""
    try:
        ticks = int(stat_fields(pid)[19])
    except OSError, IndexError:
        return 0.0
    return boottime_s() - ticks / os.sysconf("SC_CLK_TCK")
