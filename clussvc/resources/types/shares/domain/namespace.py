"""Runs a program in a mount namespace in which some paths are replaced, and repairs such a namespace.

    namespace.py DIRECTORY run PROGRAM...
    namespace.py DIRECTORY repair PID...

``DIRECTORY/mounts`` has one line for each replacement: a name in that directory, and the path that it replaces.

The namespace is a slave of the node's, so a disk appears in it when the node mounts it and disappears when the node
unmounts it. A mount whose removal would not be propagated is left out. The file runs as a script before each start of a
server, so it imports only a few standard modules.
"""

from __future__ import annotations

import ctypes
import os
import sys

_NEW_MOUNTS, _NEW_HOST_NAME = 0x20000, 0x4000000
_BIND, _RECURSIVE, _SLAVE, _SHARED = 0x1000, 0x4000, 0x80000, 0x100000
_DETACH = 2
_LIBC = ctypes.CDLL(None, use_errno=True)


def command(directory: os.PathLike[str], action: str, *words: str) -> list[str]:
    """Return the command line that runs this script."""
    return [sys.executable, "-I", "-S", __file__, os.fspath(directory), action, *words]


def replacements(directory: str) -> list[tuple[str, str]]:
    """Return each file or directory, with the path that it replaces."""
    with open(f"{directory}/mounts", encoding="utf-8") as file:  # unguarded: root's run directory
        return [(f"{directory}/{name}", path) for name, path in map(str.split, file)]


def is_intact(directory: str, pid: int) -> bool:
    """Return whether a process still sees the replacements. The kernel drops one when the node deletes that path."""
    try:
        return all(
            # unguarded: root's run directory and system files
            os.path.samefile(source, f"/proc/{pid}/root{os.path.realpath(path)}")
            for source, path in replacements(directory)
            if os.path.isdir(source) or os.path.exists(path)  # unguarded: the same paths
        )
    except OSError:
        return False


def _check(result: int, what: str) -> None:
    if result:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number), what)


def _mount(source: str, path: str, flags: int) -> None:
    _check(_LIBC.mount(os.fsencode(source), os.fsencode(path), None, ctypes.c_ulong(flags), None), path)


def _mount_table() -> list[tuple[bytes, bytes, bytes, bytes]]:
    """Return the id, the parent's id, the mount point and the propagation of each mount."""
    with open("/proc/self/mountinfo", "rb") as file:
        rows = [line.partition(b" - ")[0].split(b" ") for line in file]
    return [(row[0], row[1], _unescaped(row[4]), b" ".join(row[6:])) for row in rows]


def _unescaped(path: bytes) -> bytes:
    first, *rest = path.split(b"\\")
    return first + b"".join(bytes([int(each[:3], 8)]) + each[3:] for each in rest)


def _enter_new(directory: str) -> None:
    # systemd does this at boot. Without it, nothing would be propagated.
    if not any(point == b"/" and b"shared:" in propagation for _, _, point, propagation in _mount_table()):
        _mount("none", "/", _RECURSIVE | _SHARED)
    _check(_LIBC.unshare(_NEW_MOUNTS | _NEW_HOST_NAME), "a new mount namespace")
    _mount("none", "/", _RECURSIVE | _SLAVE)
    table = _mount_table()
    isolated = {number for number, _, point, propagation in table if b"master:" not in propagation and point != b"/"}
    for _, parent, point, _ in reversed(table):
        if parent in isolated:
            _LIBC.umount2(point, _DETACH)
    with open(f"{directory}/hostname", "rb") as file:  # unguarded: root's run directory
        name = file.read()
    _check(_LIBC.sethostname(name, len(name)), "the host name")


def _replace(directory: str) -> None:
    for source, path in replacements(directory):
        if os.path.isdir(source):  # unguarded: root's run directory
            os.makedirs(path, 0o755, exist_ok=True)  # unguarded: a system directory
        if os.path.exists(path) and not os.path.samefile(source, path):  # unguarded: the same paths
            _mount(source, path, _BIND)


def main(directory: str, action: str, *words: str) -> None:
    """See the module's docstring."""
    os.umask(0o022)
    if action == "run":
        _enter_new(directory)
        _replace(directory)
        os.execvp(words[0], words)  # noqa: S606 -- the caller names the program
    for handle in [os.open(f"/proc/{pid}/ns/mnt", os.O_RDONLY) for pid in words]:
        _check(_LIBC.setns(handle, _NEW_MOUNTS), "the server's mount namespace")
        _replace(directory)


if __name__ == "__main__":
    try:
        main(*sys.argv[1:])
    except OSError as error:
        sys.exit(f"cannot run the server's programs in their mount namespace: {error}")
