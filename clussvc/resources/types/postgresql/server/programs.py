"""Every program of PostgreSQL that the cluster runs, by feature, and the packages that have them.

A test compares these lists with the source.
"""

from __future__ import annotations

import shutil
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Final

from clussvc.model.facts.resources.readiness import with_remedy
from clussvc.plugin.types.needs import missing
from clussvc.resources.types.postgresql.server.installation import postgresql_directories
from clussvc.system.host.distribution import Distribution, Family, detect

PGBACKREST: Final = "pgbackrest"
WALDUMP: Final = "pg_waldump"

SHARED_DISK: Final = ("postgres", "psql", "pg_isready", "pg_controldata", "initdb")
REPLICA: Final = ("postgres", "psql", "pg_basebackup", "pg_rewind", "pg_controldata", "initdb")
BACKUPS: Final = (PGBACKREST,)
RESTORES: Final = (WALDUMP,)
"""Besides those of backups. It finds the position to suggest in place of a refused target."""
RESTORE_TESTS: Final = ("pg_checksums",)
STANDBY_CLUSTER: Final = (WALDUMP,)
MIGRATION: Final = (*REPLICA, "pg_resetwal", "pg_ctl")
"""For adoptions, updates, and both versions in an upgrade."""
UPGRADE: Final = ("pg_upgrade", "pg_dump", "pg_dumpall", "pg_restore", "vacuumdb")
"""Of the new version. Some are run by pg_upgrade."""

_CLIENT: Final = ("psql", "pg_isready", "pg_dump", "pg_dumpall", "pg_restore", "vacuumdb")
_SUFFIXES: Final[Mapping[str, Mapping[str, str]]] = {
    "debian": dict.fromkeys((*_CLIENT, "pg_basebackup"), "-client"),
    "rhel": {**dict.fromkeys((*_CLIENT, "pg_upgrade"), ""), WALDUMP: "-contrib"},
    "pgdg": dict.fromkeys((*_CLIENT, "pg_basebackup", WALDUMP), ""),
    "suse": dict.fromkeys((*_CLIENT, "pg_basebackup", "pg_rewind", "pg_checksums"), ""),
}
"""For each packager, how the names of the packages end for the programs that are not in the server's package.

The server does not require postgresql-contrib on RHEL, so many nodes lack it.
"""


def package_of(name: str, directory: Path, host: Distribution | None = None) -> str:
    """Return the package with a program that belongs into this directory."""
    host = host or detect()
    if name == PGBACKREST:
        return host.package_hint(name)
    majors = (major for major, known in postgresql_directories(host).items() if known == directory)
    major = next(majors, "")
    if host.family is Family.SUSE:
        is_contributed = name == "pg_upgrade" and major.isdecimal() and int(major) < 15
        return f"postgresql{major}{'-contrib' if is_contributed else _SUFFIXES['suse'].get(name, '-server')}"
    if host.family not in (Family.RHEL, Family.FEDORA):
        return f"postgresql{_SUFFIXES['debian'].get(name, '')}{major and '-'}{major}"
    if directory.parent.name.startswith("pgsql-"):
        return f"postgresql{major}{_SUFFIXES['pgdg'].get(name, '-server')}"
    # The module streams of RHEL 9 have the same names for all versions.
    number = "" if host.family is Family.RHEL and host.release < (10,) else major
    return f"postgresql{number}{_SUFFIXES['rhel'].get(name, '-server')}"


def absent(directory: Path, names: Iterable[str]) -> dict[str, str]:
    """Return those of the programs that this node lacks, each with its package."""
    paths = {name: name if name == PGBACKREST else str(directory / name) for name in names}
    return {name: package_of(name, directory) for name, path in paths.items() if shutil.which(path) is None}


def describe_absent(directory: Path, names: Iterable[str]) -> str:
    """Return which of the programs are missing and what to install, or an empty string."""
    packages = absent(directory, names)
    if not packages:
        return ""
    remedy = f"Install the package {' and '.join(dict.fromkeys(packages.values()))}"
    return f"{directory} lacks {', '.join(packages)}. {remedy}"


def readiness_problems(directory: Path, names: Iterable[str]) -> list[str]:
    """Return a problem for each missing program, for ``ready``. The directory may come with a disk of the group."""
    return [
        with_remedy(problem, f"; install the package {package_of(name, directory)}")
        for name in names
        for problem in missing(programs=[str(directory / name)])
    ]
