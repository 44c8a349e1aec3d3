"""Finds the mount namespaces of this machine and runs functions inside them.

A namespace is entered by a thread of this process, so it does not need to contain any program, or even a process.
"""

from __future__ import annotations

import contextlib
import os
import threading
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Final

from clussvc.system.process.procfs import describe_process, entries, link_target, other_processes
from clussvc.system.storage.mounts import Mount, mounts
from clussvc.system.syscalls import LIBC

ENTER_TIMEOUT_S: Final = 2.0
"""How long a function may run in another namespace, where a path may lead through a dead network file system."""
_CLONE_FS: Final = 0x200
_CLONE_NEWNS: Final = 0x20000


@dataclass(frozen=True, slots=True, kw_only=True)
class Namespace:
    """A mount namespace."""

    handle: str
    """The file that refers to it; empty for the namespace of this process."""
    description: str


OWN: Final = Namespace(handle="", description="")


class MountView:
    """The mounts as the calling thread sees them. /proc need not be mounted in the thread's namespace."""

    def __init__(self, proc: int) -> None:
        self._proc = proc

    def mounts(self) -> list[Mount]:
        """Return the whole mount table, including what a chroot hides from the processes of the namespace."""
        return mounts(self._read("thread-self/mountinfo"))

    def mount_id(self, path: str) -> int | None:
        """Return the id of the mount that a path leads to, or None if the path cannot be opened."""
        try:
            file = os.open(path, os.O_PATH | os.O_CLOEXEC)
        except OSError:
            return None
        try:
            return int(self._read(f"thread-self/fdinfo/{file}").partition("mnt_id:")[2].split()[0])
        finally:
            os.close(file)

    def _read(self, name: str) -> str:
        with open(os.open(name, os.O_RDONLY | os.O_CLOEXEC, dir_fd=self._proc), "rb") as file:
            return os.fsdecode(file.read())


@contextlib.contextmanager
def current_view() -> Iterator[MountView]:
    """Yield the view of the calling thread. Enter the context before the thread changes its namespace."""
    proc = os.open("/proc", os.O_PATH | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        yield MountView(proc)
    finally:
        os.close(proc)


def run_in[T](namespace: Namespace, work: Callable[[MountView], T]) -> T | None:
    """Run ``work`` in a namespace. Returns None if another namespace is gone, cannot be entered or does not respond.

    ``work`` must not import modules or start programs, because all paths refer to that namespace.
    """
    if not namespace.handle:
        with current_view() as view:
            return work(view)
    results: list[T] = []

    def enter() -> None:
        with contextlib.suppress(OSError), current_view() as view:
            handle = os.open(namespace.handle, os.O_RDONLY | os.O_CLOEXEC | os.O_NONBLOCK)
            try:
                # A thread can change its namespace only after it has stopped sharing its root directory.
                entered = LIBC.unshare(_CLONE_FS) == 0 and LIBC.setns(handle, _CLONE_NEWNS) == 0
            finally:
                os.close(handle)
            if entered:
                results.append(work(view))

    thread = threading.Thread(target=enter, name="mount-namespace", daemon=True)
    thread.start()
    thread.join(ENTER_TIMEOUT_S)
    return results[0] if results else None


def other_namespaces() -> list[Namespace]:
    """Return all other mount namespaces that a thread runs in, or that an open file or a bind mount keeps alive."""
    found = {os.readlink("/proc/self/ns/mnt"): OWN}
    pids = other_processes()
    for directory, suffix in (("task", "/ns/mnt"), ("fd", "")):
        for pid in pids:
            for link in (f"{entry}{suffix}" for entry in entries(f"/proc/{pid}/{directory}")):
                if (name := link_target(link)).startswith("mnt:[") and name not in found:
                    found[name] = Namespace(handle=link, description=f"the mount namespace of {describe_process(pid)}")
    for mount in mounts():
        if mount.kind == "nsfs" and mount.root.startswith("mnt:["):
            found.setdefault(mount.root, Namespace(handle=mount.point, description=f"the namespace {mount.point}"))
    return [each for each in found.values() if each is not OWN]
