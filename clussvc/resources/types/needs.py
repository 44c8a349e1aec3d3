"""Prerequisite checks (programs, files, users, free ports) for the entry point ``ready`` of types and scripts."""

from __future__ import annotations

import contextlib
import errno
import grp
import os
import pwd
import shutil
import socket
import threading
from collections.abc import Callable, Iterable, Iterator
from typing import Final

from clussvc.linux.host.distribution import package_hint
from clussvc.linux.net.freebind import bind_early
from clussvc.linux.net.listeners import describe_listener

__all__ = ["may_come_with_a_disk", "missing", "package_hint"]

_SYSTEM_PREFIXES: Final = ("/usr/", "/bin/", "/sbin/", "/lib", "/etc/")
_VOLATILE_PREFIXES: Final = ("/proc/", "/sys/", "/dev/", "/run/", "/var/run/", "/tmp/")  # noqa: S108 -- nothing is made there

_all_paths = threading.Event()
"""Set within :func:`checking_all_paths`. The entry point ``ready`` has no argument for it, and runs in a thread."""


def missing(
    *,
    programs: Iterable[str] = (),
    files: Iterable[str] = (),
    users: Iterable[str] = (),
    groups: Iterable[str] = (),
    ports: Iterable[int] = (),
    address: str = "",
) -> tuple[str, ...]:
    """Return one sentence for each prerequisite that this node does not meet.

    ``ports`` are TCP ports that must be free at ``address``, which the node need not have yet, or by default at all
    addresses. Programs and files outside the system directories are not checked, since they may be on a disk of the
    group, except before a restart.
    """
    return (
        *(f"there is no program {name} on this node" for name in programs if not _has_program(name)),
        *(f"there is no file {path} on this node" for path in files if _is_checked(path) and not os.path.exists(path)),
        *_unknown("user", users, pwd.getpwnam),
        *_unknown("user group", groups, grp.getgrnam),
        *(_describe_taken(port, address) for port in ports if _is_taken(port, address)),
    )


def may_come_with_a_disk(path: str) -> bool:
    """Return whether the path is missing here but could be on a disk of the group that is not mounted yet."""
    return (
        path.startswith("/")
        and not path.startswith((*_SYSTEM_PREFIXES, *_VOLATILE_PREFIXES))
        and not os.path.exists(path)
    )


@contextlib.contextmanager
def checking_all_paths() -> Iterator[None]:
    """Make :func:`missing` check every absolute path. This is for a running resource, whose disks are mounted."""
    _all_paths.set()
    try:
        yield
    finally:
        _all_paths.clear()


def _is_checked(path: str) -> bool:
    return path.startswith("/" if _all_paths.is_set() else _SYSTEM_PREFIXES)


def _has_program(name: str) -> bool:
    if "/" in name and not _is_checked(name):
        return True
    return shutil.which(name) is not None


def _unknown(kind: str, names: Iterable[str], find: Callable[[str], object]) -> Iterator[str]:
    for name in names:
        try:
            find(name)
        except KeyError:
            yield f"there is no {kind} {name} on this node"


def _describe_taken(port: int, address: str) -> str:
    listener = describe_listener(port, address)
    return f"port {port} is taken on this node{f' by {listener}' if listener else ''}"


def _is_taken(port: int, address: str) -> bool:
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    with socket.socket(family, socket.SOCK_STREAM) as trial:
        trial.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            bind_early(trial, (address, port))
        except OSError as error:
            return error.errno == errno.EADDRINUSE
    return False
