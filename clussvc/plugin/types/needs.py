"""Prerequisite checks (programs, files, users, free ports) for the entry point ``ready`` of types and scripts."""

from __future__ import annotations

import contextlib
import errno
import grp
import os
import pwd
import shutil
import socket
import stat
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from clussvc.model.facts.resources.readiness import InUse, Lacking
from clussvc.model.programs.system_users import SystemUser
from clussvc.system.guarded import GuardedPath, UnsafePathError
from clussvc.system.host import accounts
from clussvc.system.host.distribution import package_hint
from clussvc.system.net.freebind import bind_early
from clussvc.system.net.listeners import describe_listener

__all__ = ["may_come_with_a_disk", "missing", "package_hint"]

_SYSTEM_PREFIXES: Final = ("/usr/", "/bin/", "/sbin/", "/lib", "/etc/")
_VOLATILE_PREFIXES: Final = ("/proc/", "/sys/", "/dev/", "/run/", "/var/run/", "/tmp/")  # noqa: S108 -- nothing is made there


@dataclass(slots=True)
class _Examination:
    """The context of :func:`examining`. The entry point ``ready`` has no argument for it, and runs in a thread."""

    absent: Sequence[str] | None = None
    unexamined: list[str] = field(default_factory=list)
    future_users: Sequence[SystemUser] = ()
    """The users that the node does not have yet, but creates before the start."""


_examination = _Examination()


def missing(
    *,
    programs: Iterable[str] = (),
    files: Iterable[str] = (),
    directories: Iterable[str] = (),
    users: Iterable[str] = (),
    groups: Iterable[str] = (),
    ports: Iterable[int] = (),
    address: str = "",
) -> tuple[str, ...]:
    """Return one sentence for each prerequisite that this node does not meet.

    ``ports`` are TCP ports that must be free at ``address``, which the node need not have yet, or by default at all
    addresses. Programs and files are not checked if they come with the group, such as on a disk that is not mounted
    here. Outside ``ready`` that is unknown, so only the system directories are checked.
    """
    lacking = (
        *(_describe_program(name) for name in programs if not _has_program(name)),
        *(f"there is no file {path}" for path in files if _lacks_file(path)),
        *(f"there is no directory {path}" for path in directories if _lacks_directory(path)),
        *_unknown("user", users, pwd.getpwnam),
        *_unknown("user group", groups, grp.getgrnam),
    )
    taken = (_describe_taken(port, address) for port in ports if _is_taken(port, address))
    return (*(Lacking(problem=problem) for problem in lacking), *taken)


def may_come_with_a_disk(path: str) -> bool:
    """Return whether the path is missing here but could be on a disk of the group that is not mounted yet."""
    return (
        path.startswith("/")
        and not path.startswith((*_SYSTEM_PREFIXES, *_VOLATILE_PREFIXES))
        and not _has(path, GuardedPath.exists)
    )


@contextlib.contextmanager
def examining(absent: Sequence[str] | None, users: Sequence[SystemUser] = ()) -> Iterator[list[str]]:
    """Make :func:`missing` check all absolute paths but those below ``absent``. Yields the list of those it skips.

    ``/`` stands for an unknown mount point, and None for no knowledge at all. ``users`` count as present, with their
    groups and home directories.
    """
    _examination.absent, _examination.unexamined = absent, []
    _examination.future_users = [user for user in users if not accounts.exists(user)]
    try:
        yield _examination.unexamined
    finally:
        _examination.absent = None
        _examination.future_users = ()


def is_future_user(name: str) -> bool:
    """Return whether the node lacks a user and its group, but creates them before the start."""
    return any(user.name == name for user in _examination.future_users)


def account_problems(users: Iterable[SystemUser]) -> tuple[str, ...]:
    """Return one sentence for each user that this node neither has with its ids nor can create."""
    return tuple(Lacking(problem=problem) for problem in map(accounts.account_problem, users) if problem)


def is_examined(path: str) -> bool:
    """Return whether this node can tell now if the path will exist when the resource starts."""
    absent = _examination.absent
    if absent is None or not path.startswith("/"):
        return path.startswith(_SYSTEM_PREFIXES)
    below = f"{os.path.normpath(path)}/"
    if any(may_come_with_a_disk(path) if point == "/" else below.startswith(f"{point}/") for point in absent):
        _examination.unexamined.append(path)
        return False
    return True


def forbidden(user: str, group: str, paths: Iterable[str]) -> Iterator[str]:
    """Yield a sentence for each program that the user may not run, and each directory that the user may not enter.

    What is missing, unknown or has an access control list is left to other checks and to the start.
    """
    try:
        account = pwd.getpwuid(int(user)) if user.isdecimal() else pwd.getpwnam(user)
        primary = account.pw_gid if not group else int(group) if group.isdecimal() else grp.getgrnam(group).gr_gid
    except KeyError, OverflowError:
        return
    groups = os.getgrouplist(account.pw_name, primary)
    for path in filter(is_examined, paths if account.pw_uid else ()):
        real = Path(os.path.realpath(path))  # unguarded: this only predicts what the user will find
        for part in (*reversed(real.parents), real):
            if _denies_execution(part, account.pw_uid, groups):
                yield f"the user {user} lacks the permission x for {part}"
                break


def _denies_execution(path: Path, uid: int, groups: Sequence[int]) -> bool:
    try:
        status = path.stat()
        has_list = any("acl" in name for name in os.listxattr(path))  # unguarded: only for that prediction
    except OSError:
        return False
    bit = stat.S_IXUSR if status.st_uid == uid else stat.S_IXGRP if status.st_gid in groups else stat.S_IXOTH
    return not has_list and not status.st_mode & bit


def _has(path: str, test: Callable[[GuardedPath], bool]) -> bool:
    """Test a path. What root may not reach counts as present, because the start reports the real cause."""
    try:
        return test(GuardedPath(path))
    except UnsafePathError:
        return True
    except OSError, ValueError:
        return False


def _lacks_file(path: str) -> bool:
    return is_examined(path) and not _has(path, GuardedPath.exists)


def _lacks_directory(path: str) -> bool:
    if any(user.home == path for user in _examination.future_users):
        return False
    return is_examined(path) and not _has(path, GuardedPath.is_dir)


def _has_program(name: str) -> bool:
    if "/" in name and not is_examined(name):
        return True
    return shutil.which(name) is not None


def _describe_program(name: str) -> str:
    if "/" in name and _has(name, GuardedPath.is_file):
        return f"the program {name} is not executable"
    return f"there is no program {name}"


def _unknown(kind: str, names: Iterable[str], find: Callable[[str], object]) -> Iterator[str]:
    for name in names:
        try:
            find(name)
        except KeyError:
            if not is_future_user(name):
                yield f"there is no {kind} {name}"


def _describe_taken(port: int, address: str) -> str:
    listener = describe_listener(port, address)
    return InUse(problem=f"port {port} is taken{f' by {listener}' if listener else ''}")


def _is_taken(port: int, address: str) -> bool:
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    with socket.socket(family, socket.SOCK_STREAM) as trial:
        trial.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            bind_early(trial, (address, port))
        except OSError as error:
            return error.errno == errno.EADDRINUSE
    return False
