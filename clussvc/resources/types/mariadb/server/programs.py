"""The installed programs: whether they are suitable, and which servers are running."""

from __future__ import annotations

import os
import pwd
import re
import subprocess
from collections.abc import Iterable
from pathlib import Path
from typing import Final

from clussvc.plugin.paths import GuardedPath
from clussvc.plugin.types import ClusterError, error_text, missing, package_hint, raise_if_aborted, with_remedy
from clussvc.resources.types.mariadb.server.layout import Layout
from clussvc.resources.types.mariadb.server.session import driver_problems

SERVER: Final = ("mariadbd",)
CLONES: Final = ("mariadb-backup", "mbstream")
FIRST_START: Final = ("mariadb-install-db", *CLONES)
"""A node without data either creates the database or clones it."""
BACKUPS: Final = CLONES
"""Also for restores and restore tests."""
UPGRADES: Final = ("mariadb-upgrade", "mariadb", "mariadb-check")
"""The first runs the others."""
ADOPTION: Final = ("my_print_defaults",)
PACKAGES: Final = {
    "mariadbd": "mariadb-server",
    "mariadb-install-db": "mariadb-server",
    "mariadb-backup": "mariadb-backup",
    "mbstream": "mariadb-backup",
    "mariadb-upgrade": "mariadb-server",
    "mariadb": "mariadb-client",
    "mariadb-check": "mariadb-client",
    "my_print_defaults": "mariadb-server",
}
"""Every program that the cluster runs, with its package on Debian. A test compares the lists with the source."""
VERSION_TIMEOUT_S: Final = 30
_OLDEST: Final = {(10, 11): 9, (11, 0): 99, (11, 1): 6, (11, 2): 5, (11, 3): 99, (11, 4): 3, (11, 5): 2}
"""The first release of each series in which ``--init-rpl-role`` decides whether a recovery truncates the binary log."""


def version_problem(version: str) -> str:
    """Return why a server with this version string cannot be used, or ""."""
    number = re.search(r"(\d+)\.(\d+)\.(\d+)", version)
    if number is None or "mariadb" not in version.lower():
        return f"the server is not MariaDB ({version.strip()}); MySQL and Percona Server are not supported"
    major, minor, patch = map(int, number.groups())
    if (major, minor) < min(_OLDEST) or patch < _OLDEST.get((major, minor), 0):
        package = package_hint(PACKAGES["mariadbd"])
        return f"MariaDB {number[0]} is too old; install 10.11.9, 11.4.3 or a later release of {package}"
    return ""


def installation_problems(layout: Layout) -> list[str]:
    """Return a sentence for each program, library or user that the server needs to start, and lacks."""
    server = layout.program("mariadbd")
    if not _is_installed(server) and _is_installed(other := layout.program("mysqld")):
        server = other
    lacks_user = missing(users=[layout.user])
    if _is_installed(server) and not lacks_user and (problem := _server_problem(server, layout.user)):
        return [problem]
    needed = SERVER if _has_data(layout) else (*SERVER, *FIRST_START)
    return [*describe_absent(layout, needed), *lacks_user, *driver_problems()]


def package_of(name: str) -> str:
    """Return the package with that program on this distribution."""
    return package_hint(PACKAGES[name], rhel="mariadb-server-utils" if name == "mariadb-upgrade" else "")


def absent(layout: Layout, names: Iterable[str]) -> dict[str, str]:
    """Return those of the programs that this node lacks, each with its package."""
    return {name: package_of(name) for name in names if not _is_installed(layout.program(name))}


def require(layout: Layout, names: Iterable[str]) -> None:
    """Raise ClusterError(``program-not-found``) unless this node has all these programs."""
    if problems := describe_absent(layout, names):
        raise ClusterError("program-not-found", "; ".join(problems))


def describe_absent(layout: Layout, names: Iterable[str]) -> list[str]:
    """Return a sentence for each package that has one of the missing programs."""
    first_programs: dict[str, str] = {}
    for name, package in absent(layout, names).items():
        first_programs.setdefault(package, name)
    return [f"there is no program {name}; install the package {package}" for package, name in first_programs.items()]


def _has_data(layout: Layout) -> bool:
    try:
        return layout.has_data
    except OSError:
        return False


def _is_installed(program: str) -> bool:
    return os.path.isfile(program)  # unguarded: only the user runs it, and nothing is read


def _server_problem(server: str, user: str) -> str:
    """Query the version as the server's user, who may own ProgramFolder."""
    account = pwd.getpwnam(user)
    is_root = os.geteuid() == 0
    raise_if_aborted()
    try:
        done = subprocess.run(
            [server, "--no-defaults", "--version"],
            cwd="/",
            env={"PATH": os.environ.get("PATH", os.defpath)},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            errors="replace",
            timeout=VERSION_TIMEOUT_S,
            start_new_session=True,
            user=account.pw_uid if is_root else None,
            group=account.pw_gid if is_root else None,
            extra_groups=os.getgrouplist(account.pw_name, account.pw_gid) if is_root else None,
            check=False,
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        return f"the user {user} cannot run {server} ({error_text(error)}); check its permissions and ProgramFolder"
    return version_problem(done.stdout.partition("Ver ")[2] or done.stderr)


def port_problems(layout: Layout, *, with_peer_port: bool = True) -> list[str]:
    """Return a sentence for each port that another program has taken."""
    remedy = (
        "; if that is the distribution's own server, take it over with 'cluster mariadb adopt' or run 'systemctl"
        " disable --now mariadb'. Otherwise choose another Port"
    )
    problems = [with_remedy(problem, remedy) for problem in missing(ports=[layout.port])]
    taken = missing(ports=[layout.peer_port] if with_peer_port else [])
    return problems + [with_remedy(problem, "; choose another PeerPort") for problem in taken]


def server_on(data: GuardedPath) -> int | None:
    """Return the process id of a server that uses this data directory, which is its working directory."""
    try:
        directory = data.stat()
    except OSError:
        return None
    for process in Path("/proc").glob("[0-9]*"):
        try:
            is_server = (process / "comm").read_text(errors="replace").strip() in ("mariadbd", "mysqld")
            if is_server and os.path.samestat((process / "cwd").stat(), directory):
                return int(process.name)
        except OSError:
            continue
    return None
