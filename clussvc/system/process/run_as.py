"""Running programs as another user, with other resource limits (ulimit), or with their own host name.

A program started as another user keeps none of root's privileges. It gets that user's groups, no capabilities, and an
environment that inherits only the locale, the time zone, PATH and the node's name. setpriv(1) and prlimit(1) arrange
that and then exec the program, so dropping privileges needs no setuid call in the monitor itself.
"""

from __future__ import annotations

import grp
import os
import pwd
import re
import resource
import shutil
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

from clussvc.model.errors import ClusterError

LIMITS: Final[Mapping[str, int]] = {
    "nofile": resource.RLIMIT_NOFILE,
    "nproc": resource.RLIMIT_NPROC,
    "memlock": resource.RLIMIT_MEMLOCK,
    "core": resource.RLIMIT_CORE,
    "stack": resource.RLIMIT_STACK,
}
"""Open files, processes of the user, locked memory, core dumps and stack. The last three are in bytes."""

_INHERITED_VARIABLES: Final = re.compile(r"PATH|TZ|LANG|LANGUAGE|LC_\w+|CLUSSVC_NODE")
_CAP_SYS_RESOURCE: Final = 24
_NO_ACCOUNT: Final = "(a user id without an account)"
_ID_MAX: Final = 2**32 - 2


@dataclass(frozen=True, slots=True, kw_only=True)
class RunAs:
    """The identity and limits of a program. Empty fields are inherited from the monitor."""

    user: str | int = ""
    group: str | int = ""
    limits: Mapping[str, int | str] = field(default_factory=dict)
    """Numbers, or ``unlimited``."""
    host_name: str = ""
    privileged_ports: bool = False
    """The program and its children get the one capability that lets a user bind ports below 1024."""

    def environment(self) -> dict[str, str]:
        """Return the environment that the program inherits. Raises ClusterError(``user-not-found``)."""
        if self.user == "":
            return dict(os.environ)
        account = _account(self.user)
        inherited = {name: value for name, value in os.environ.items() if _INHERITED_VARIABLES.fullmatch(name)}
        return {
            **inherited,
            "USER": account.pw_name,
            "LOGNAME": account.pw_name,
            "HOME": account.pw_dir,
            "SHELL": account.pw_shell or "/bin/sh",
        }

    def setpriv_options(self) -> tuple[str, ...]:
        """Return the options for setpriv. Raises ClusterError: ``user-not-found``, ``not-permitted``."""
        if self.user == "" and self.group == "":
            return ()
        account = _account(self.user) if self.user != "" else None
        gid = _gid(self.group) if self.group != "" else account.pw_gid if account is not None else os.getegid()
        uid = account.pw_uid if account is not None else os.geteuid()
        if (uid, gid) == (os.geteuid(), os.getegid()):
            return ()
        if os.geteuid() != 0:
            raise ClusterError(
                "not-permitted",
                f"the cluster service runs as user {os.geteuid()} and not as root, so it cannot start a program as"
                f" {self.user or self.group}",
            )
        if account is None:
            return ("--regid", str(gid), "--clear-groups")
        kept = "-all,+net_bind_service" if self.privileged_ports else "-all"
        capabilities = (f"--inh-caps={kept}", f"--ambient-caps={kept}") if uid != 0 else ()
        groups = "--clear-groups" if account.pw_gecos == _NO_ACCOUNT else "--init-groups"
        return ("--reuid", str(uid), "--regid", str(gid), groups, *capabilities)

    def prlimit_command(self) -> tuple[str, ...]:
        """Return the command prefix that applies the limits. Raises ClusterError: ``bad-limit``, ``not-permitted``."""
        if not self.limits:
            return ()
        prlimit = shutil.which("prlimit")
        if prlimit is None:
            raise ClusterError("program-not-found", "limits need the program prlimit (package util-linux)")
        return (prlimit, *(_limit(name, value) for name, value in self.limits.items()), "--")


def owner_ids(user: str, group: str) -> tuple[int, int]:
    """Return the ids for a file of this user and group, by default this process's. Raises ClusterError."""
    account = _account(user or os.geteuid())
    return account.pw_uid, _gid(group) if group else account.pw_gid


def _account(user: str | int) -> pwd.struct_passwd:
    try:
        return pwd.getpwuid(int(user)) if str(user).isdecimal() else pwd.getpwnam(str(user))
    except KeyError, OverflowError:
        if str(user).isdecimal() and int(user) <= _ID_MAX:
            return pwd.struct_passwd((str(user), "x", int(user), int(user), _NO_ACCOUNT, "/", ""))
        raise ClusterError("user-not-found", f"there is no user {user!r}") from None


def _gid(group: str | int) -> int:
    if str(group).isdecimal() and int(group) <= _ID_MAX:
        return int(group)
    try:
        return grp.getgrnam(str(group)).gr_gid
    except KeyError:
        raise ClusterError("user-not-found", f"there is no user group {group!r}") from None


def _limit(name: str, value: int | str) -> str:
    if name not in LIMITS:
        raise ClusterError("bad-limit", f"there is no limit {name!r}; there are {', '.join(LIMITS)}")
    number = resource.RLIM_INFINITY if value in ("unlimited", -1) else value
    if not isinstance(number, int) or isinstance(number, bool) or number < 0:
        raise ClusterError("bad-limit", f"the limit {name} is {value!r}; give a number, or 'unlimited'")
    _, hard = resource.getrlimit(LIMITS[name])
    if number > hard and not _may_raise_limits():
        raise ClusterError(
            "not-permitted",
            f"the limit {name} cannot be {value}: the hard limit of the cluster service is {hard}",
        )
    return f"--{name}={'unlimited' if number == resource.RLIM_INFINITY else number}"


def _may_raise_limits() -> bool:
    with open("/proc/self/status", encoding="ascii", errors="replace") as status:
        effective = next((line.split()[1] for line in status if line.startswith("CapEff:")), "0")
    return bool(int(effective, 16) >> _CAP_SYS_RESOURCE & 1)
