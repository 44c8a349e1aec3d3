"""Creates system users with groupadd(8) and useradd(8). An existing account is never changed."""

from __future__ import annotations

import contextlib
import grp
import os
import pwd
import shutil
import subprocess
from collections.abc import Callable, Iterable
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.programs.system_users import CREATE_USER, GROUP_ID, USER_ID, SystemUser, is_user_name

TIMEOUT_S: Final = 30
"""The tools wait 15 s for the lock of the account files."""
HOME_MODE: Final = 0o750
_SEARCH_PATH: Final = "/usr/sbin:/sbin:/usr/bin:/bin"


def exists(user: SystemUser) -> bool:
    """Return whether this node has a user of that name."""
    return _entry(pwd.getpwnam, user.name) is not None


def account_problem(user: SystemUser) -> str:
    """Return why this node neither has the user with its ids nor can create it, with the remedy; or ""."""
    account = _entry(pwd.getpwnam, user.name)
    if account is None:
        return _clash(user) or _obstacle(user)
    if (account.pw_uid, account.pw_gid) == (user.uid, user.gid):
        return ""
    return (
        f"the user {user.name} exists with the ids {account.pw_uid}:{account.pw_gid} instead of {user.uid}:{user.gid}. "
        f"If all nodes have those, set {USER_ID}={account.pw_uid} {GROUP_ID}={account.pw_gid}. Otherwise change them "
        f"with groupmod and usermod, or unset {CREATE_USER}"
    )


def provide_users(users: Iterable[SystemUser]) -> None:
    """Create those that are missing. Raises ClusterError(``user-not-created``)."""
    for user in users:
        assert is_user_name(user.name)
        if problem := account_problem(user):
            raise ClusterError("user-not-created", problem)
        if not exists(user):
            _create(user)


def _entry[K, E](find: Callable[[K], E], key: K) -> E | None:
    try:
        return find(key)
    except KeyError:
        return None


def _clash(user: SystemUser) -> str:
    start = f"the user {user.name} cannot be created"
    holder = _entry(pwd.getpwuid, user.uid)
    if holder is not None and holder.pw_name != user.name:
        return f"{start}: its id {user.uid} belongs to {holder.pw_name}. Set {USER_ID} to a number that no node uses"
    group = _entry(grp.getgrnam, user.name)
    if group is not None and group.gr_gid != user.gid:
        return (
            f"{start}: its group exists with the id {group.gr_gid} instead of {user.gid}. If all nodes have that, set "
            f"{GROUP_ID}={group.gr_gid}. Otherwise change it with groupmod"
        )
    group = _entry(grp.getgrgid, user.gid)
    if group is not None and group.gr_name != user.name:
        return (
            f"{start}: its group id {user.gid} belongs to {group.gr_name}. Set {GROUP_ID} to a number that no node uses"
        )
    return ""


def _obstacle(user: SystemUser) -> str:
    start = f"the user {user.name} cannot be created"
    if os.geteuid() != 0:
        return f"{start}, because the cluster service does not run as root. Create it yourself, and unset {CREATE_USER}"
    if not all(shutil.which(tool, path=_SEARCH_PATH) for tool in ("groupadd", "useradd")):
        return f"{start} without groupadd and useradd. Install the package passwd or shadow-utils"
    return ""


def _create(user: SystemUser) -> None:
    """Create the account last, so that whoever finds it also finds its group and its home directory."""

    def has_group() -> bool:
        return _entry(grp.getgrnam, user.name) is not None

    if not has_group():
        _run(user, ["groupadd", "--system", f"--gid={user.gid}"], has_group)
    _create_home(user)
    shell = shutil.which("nologin", path=_SEARCH_PATH) or "/bin/false"
    options = [f"--uid={user.uid}", f"--gid={user.gid}", f"--home-dir={user.home}", f"--shell={shell}"]
    _run(user, ["useradd", "--system", "--no-create-home", "--no-log-init", *options], lambda: exists(user))
    if problem := account_problem(user):
        raise ClusterError("user-not-created", problem)


def _create_home(user: SystemUser) -> None:
    """Create the home directory. An existing one may be that of a package, and stays as it is."""
    try:
        os.mkdir(user.home, HOME_MODE)
    except FileExistsError:
        return
    except OSError as error:
        raise ClusterError("user-not-created", f"{user.home} cannot be created: {error.strerror}") from error
    try:
        os.chown(user.home, user.uid, user.gid, follow_symlinks=False)
    except OSError as error:
        with contextlib.suppress(OSError):
            os.rmdir(user.home)
        problem = f"this node cannot use the ids {user.uid}:{user.gid}: {error.strerror}"
        raise ClusterError("user-not-created", f"{problem}. In a container, set {USER_ID} below 65534") from error


def _run(user: SystemUser, argv: list[str], is_done: Callable[[], bool]) -> None:
    """Run a tool. It may fail because the service, a monitor or a hook has just done the same."""
    try:
        done = subprocess.run(
            [*argv, user.name],
            env={"PATH": _SEARCH_PATH, "LC_ALL": "C"},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            timeout=TIMEOUT_S,
            check=False,
        )
        failure = " ".join(done.stderr.decode(errors="replace").split())
    except (OSError, subprocess.TimeoutExpired) as error:
        failure = str(error)
    if not is_done():
        raise ClusterError("user-not-created", f"the user {user.name} cannot be created: {failure}")
