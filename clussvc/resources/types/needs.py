"""What a service needs of the node that is to run it, for the entry point ``ready`` of types and scripts."""

from __future__ import annotations

import errno
import grp
import os
import pwd
import shutil
import socket
from collections.abc import Callable, Iterable, Iterator
from typing import Final

from clussvc.linux.sockets import bind_early

_OF_THE_NODE: Final = ("/usr/", "/bin/", "/sbin/", "/lib", "/etc/")
_PASSING: Final = ("/proc/", "/sys/", "/dev/", "/run/", "/var/run/", "/tmp/")  # noqa: S108 -- nothing is made there


def missing(
    *,
    programs: Iterable[str] = (),
    files: Iterable[str] = (),
    users: Iterable[str] = (),
    groups: Iterable[str] = (),
    ports: Iterable[int] = (),
    address: str = "",
) -> tuple[str, ...]:
    """What is not there on this node, a sentence each.

    ``ports`` are those of TCP that must be free at ``address``, which the node need not have yet, or at any address.
    Programs and files below folders that may come with a disk of the group are not looked for, as nobody can tell.
    """
    return (
        *(f"there is no program {name} on this node" for name in programs if not _has_program(name)),
        *(f"there is no file {path} on this node" for path in files if _is_of_node(path) and not os.path.exists(path)),
        *_unknown("user", users, pwd.getpwnam),
        *_unknown("group of users", groups, grp.getgrnam),
        *(f"port {port} is taken on this node" for port in ports if _is_taken(port, address)),
    )


def may_come_with_a_disk(path: str) -> bool:
    """Whether it is the path of something that is not here, and need not be before a disk of the group is."""
    return path.startswith("/") and not path.startswith((*_OF_THE_NODE, *_PASSING)) and not os.path.exists(path)


def _is_of_node(path: str) -> bool:
    return path.startswith(_OF_THE_NODE)


def _has_program(name: str) -> bool:
    if "/" in name and not _is_of_node(name):
        return True
    return shutil.which(name) is not None


def _unknown(kind: str, names: Iterable[str], find: Callable[[str], object]) -> Iterator[str]:
    for name in names:
        try:
            find(name)
        except KeyError:
            yield f"there is no {kind} {name} on this node"


def _is_taken(port: int, address: str) -> bool:
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    with socket.socket(family, socket.SOCK_STREAM) as trial:
        trial.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            bind_early(trial, (address, port))
        except OSError as error:
            return error.errno == errno.EADDRINUSE
    return False
