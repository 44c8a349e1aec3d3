"""Checks whether this node can run a database: programs, extensions, locales, settings and disk space."""

from __future__ import annotations

import locale
import re
import stat
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, Final

from clussvc.model.errors import ClusterError
from clussvc.resources.types.postgresql.config.checks import LIBRARY_DIRECTORIES, harmful_settings, reasons_in
from clussvc.resources.types.postgresql.jobs.job import Job
from clussvc.resources.types.postgresql.migration.tools import installed_version, scratch_directory, settings_text
from clussvc.resources.types.postgresql.server import data_sets
from clussvc.resources.types.postgresql.server.data_directory import find_programs, version_of
from clussvc.resources.types.postgresql.server.installation import server_package
from clussvc.resources.types.postgresql.server.programs import MIGRATION, describe_absent
from clussvc.system.files import replace_file
from clussvc.system.guarded import GuardedPath
from clussvc.system.host.distribution import detect
from clussvc.system.storage.mounts import mounts

SPARE_BYTES: Final = 64 << 20
_SHARE_DIRECTORIES: Final = ("share", "share/postgresql", "share/pgsql")


def require_programs(context: Job, given: str, version: str, *more: str) -> Path:
    """Return the directory with the programs of a major version. Raises ClusterError."""
    try:
        programs = find_programs(given, version)
    except ClusterError as error:
        remedy = f"Install {server_package(detect(), str(version))}, or give --programs"
        raise ClusterError(error.code, f"PostgreSQL {version} is not installed. {remedy}") from error
    installed = installed_version(context, programs)
    if re.split(r"\D", installed)[0] != version:
        problem = f"{programs} has PostgreSQL {installed}, not {version}. Name the right directory with --programs"
        raise ClusterError("program-not-found", problem)
    if problem := describe_absent(programs, (*MIGRATION, *more)):
        raise ClusterError("program-not-found", problem)
    return programs


def catalog_problems(context: Job, programs: Path, version: str, catalog: Mapping[str, Any]) -> Iterator[str]:
    """Yield the extensions, libraries and locales of a database that this node lacks."""
    root = programs.resolve().parent
    shares, libraries = ([root / each for each in names] for names in (_SHARE_DIRECTORIES, LIBRARY_DIRECTORIES))
    if (programs / "pg_config").exists():
        shares.append(GuardedPath(context.run([programs / "pg_config", "--sharedir"]).output))
    absent = f"is not installed for PostgreSQL {version}. Install it, or drop"
    for name, database in catalog.get("extensions", {}).items():
        if not any((each / "extension" / f"{name}.control").exists() for each in shares):
            yield f"the extension {name} of the database {database} {absent} the extension"
    for name, database in catalog.get("libraries", {}).items():
        if not any(
            (each / (name.removeprefix("$libdir/") + end)).exists() for each in libraries for end in ("", ".so")
        ):
            yield f"the library {name} of the database {database} {absent} the functions that use it"
    for name, database in catalog.get("locales", {}).items():
        before = locale.setlocale(locale.LC_COLLATE)
        try:
            if "/" in name:
                raise locale.Error  # The C library would load any file that the database names.
            locale.setlocale(locale.LC_COLLATE, name)
        except locale.Error:
            yield f"the locale {name} of the database {database} is not installed. Generate or install it"
        finally:
            locale.setlocale(locale.LC_COLLATE, before)


def settings_problems(context: Job, programs: Path, settings: Mapping[str, str], data: GuardedPath) -> list[str]:
    """Return a problem for each setting that these programs reject, or that rules out replication."""
    with scratch_directory(context) as scratch:

        def rejection(tried: Mapping[str, str]) -> str:
            replace_file(scratch / "postgresql.conf", settings_text(tried).encode())
            done = context.run([programs / "postgres", "-C", "port", "-D", scratch, f"--data-directory={scratch}"])
            return reasons_in(done.output).partition(" in file ")[0] if done.status else ""

        together = rejection(settings)
        # The server reports invalid values only if it knows all names, so each setting is tried alone.
        reasons = [found for name, value in settings.items() if together and (found := rejection({name: value}))]
    version = installed_version(context, programs)
    rejected = filter(None, reasons or [together])
    problems = [f"PostgreSQL {version} rejects a setting: {each}. Remove or correct it" for each in rejected]
    return [*problems, *harmful_settings(settings, data, programs)]


def sizes_of(data: GuardedPath, directory: GuardedPath) -> dict[str, int]:
    """Return the bytes that a copy of a database without its WAL needs in ``directory`` and in each other location."""
    sizes = {str(directory): sum(_size(data / name) for name in ("base", "global", "pg_xact", "pg_multixact"))}
    for link, target in data_sets.links_in(data).items():
        parts = [] if link.name == "pg_wal" else data_sets.contents(target, version_of(data), is_wal=False)
        sizes[str(target)] = sum(map(_size, parts))
    return sizes


def space_problems(sizes: Mapping[str, int]) -> Iterator[str]:
    """Yield a problem for each file system that is too small for all that it is to hold."""
    disks: dict[int, list[str]] = {}
    for name in sizes:
        disks.setdefault(_existing(GuardedPath(name)).stat().st_dev, []).append(name)
    for names in disks.values():
        needed = sum(sizes[name] for name in names) * 11 // 10 + SPARE_BYTES
        if (free := _existing(GuardedPath(names[0])).free_bytes()) < needed:
            yield f"the disk of {', '.join(names)} has {free >> 20} MB free, but needs {needed >> 20} MB. Make room"


def link_problems(data: GuardedPath, user: str, links: Mapping[GuardedPath, GuardedPath]) -> Iterator[str]:
    """Yield what keeps the data directory with these ``links`` to tablespaces and WAL from being renamed."""
    for link, target in links.items():
        if not target.is_dir():
            yield f"{link} points to {target}, which does not exist. Mount its disk"
        elif problem := data_sets.location_problem(user, target):
            yield problem
        elif target.resolve().is_relative_to(data.resolve()):
            yield f"{link} points to {target}, inside the data directory. Move it elsewhere, and correct the link"
    for point in _mount_points():
        if data.resolve() in point.parents:
            yield f"{point} is a mount point inside the data directory. Mount it elsewhere, and use a symbolic link"


def mount_of(path: GuardedPath) -> GuardedPath:
    """Return the mount point that holds a path. Files cannot be renamed across mounts, even of one file system."""
    return max(filter(path.resolve().is_relative_to, _mount_points()), default=GuardedPath("/"))


def _mount_points() -> list[GuardedPath]:
    return [GuardedPath(mount.point) for mount in mounts()]


def _existing(path: GuardedPath) -> GuardedPath:
    return next(each for each in (path, *path.parents) if each.exists())


def _size(root: GuardedPath) -> int:
    return sum(status.st_size for _, status in root.descendants() if not stat.S_ISDIR(status.st_mode))
