"""The installed programs: whether they are suitable, and which servers are running."""

from __future__ import annotations

import os
import re
import subprocess
from pathlib import Path
from typing import Final

from clussvc.plugin.types import missing, package_hint
from clussvc.resources.types.mariadb.server.layout import Layout
from clussvc.resources.types.mariadb.server.session import driver_problems

PACKAGES: Final = {
    "mariadbd": "mariadb-server",
    "mariadb-install-db": "mariadb-server",
    "mariadb-backup": "mariadb-backup",
    "mbstream": "mariadb-backup",
}
_OLDEST: Final = {(10, 11): 9, (11, 0): 99, (11, 1): 6, (11, 2): 5, (11, 3): 99, (11, 4): 3, (11, 5): 2}
"""The first release of each series in which ``--init-rpl-role`` decides whether a recovery truncates the binary log."""


def version_problem(version: str) -> str:
    """Return why a server with this version string cannot be used, or ""."""
    number = re.search(r"(\d+)\.(\d+)\.(\d+)", version)
    if number is None or "mariadb" not in version.lower():
        return f"the server is not MariaDB ({version.strip()}); MySQL and Percona Server are not supported"
    major, minor, patch = map(int, number.groups())
    if (major, minor) < min(_OLDEST) or patch < _OLDEST.get((major, minor), 0):
        return f"MariaDB {number[0]} is too old; install 10.11.9, 11.4.3 or a later release"
    return ""


def installation_problems(layout: Layout) -> list[str]:
    """Return a sentence for each program, library or user that is missing or unsuitable."""
    server = layout.program("mariadbd")
    if not os.path.isfile(server) and os.path.isfile(other := layout.program("mysqld")):
        server = other
    if os.path.isfile(server):
        done = subprocess.run([server, "--no-defaults", "--version"], capture_output=True, text=True, check=False)
        if problem := version_problem(done.stdout.partition("Ver ")[2] or done.stderr):
            return [problem]
    absent = {package: name for name, package in reversed(PACKAGES.items()) if not os.path.isfile(layout.program(name))}
    problems = [
        f"there is no program {name} on this node; install the package {package_hint(package)}"
        for package, name in absent.items()
    ]
    return [*problems, *missing(users=[layout.user]), *driver_problems()]


def port_problems(layout: Layout, *, with_peer_port: bool = True) -> list[str]:
    """Return a sentence for each port that another program has taken."""
    remedy = (
        "; if that is the distribution's own server, take it over with 'cluster mariadb adopt' or run 'systemctl"
        " disable --now mariadb'. Otherwise choose another Port"
    )
    problems = [f"{problem}{remedy}" for problem in missing(ports=[layout.port])]
    taken = missing(ports=[layout.peer_port] if with_peer_port else [])
    return problems + [f"{problem}; choose another PeerPort" for problem in taken]


def server_on(data: Path) -> int | None:
    """Return the process id of a server that uses this data directory, which is its working directory."""
    for process in Path("/proc").glob("[0-9]*"):
        try:
            if (process / "comm").read_text().strip() in ("mariadbd", "mysqld") and (process / "cwd").samefile(data):
                return int(process.name)
        except OSError:
            continue
    return None
