"""The jobs of ``cluster postgresql adopt``. The checks run before the group exists, and are given its properties."""

from __future__ import annotations

import contextlib
import errno
import os
import platform
from collections.abc import Iterator, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

from clussvc.model.errors import ClusterError, error_text
from clussvc.plugin.types.needs import missing
from clussvc.resources.types.postgresql.config.checks import PRELOADS
from clussvc.resources.types.postgresql.jobs.job import Job, job
from clussvc.resources.types.postgresql.migration import catalog, prerequisites, relocation
from clussvc.resources.types.postgresql.migration.config_import import TLS_FILES, ImportedConfig, find_config
from clussvc.resources.types.postgresql.migration.tools import control_of
from clussvc.resources.types.postgresql.server import data_directory, data_sets
from clussvc.resources.types.postgresql.server.conf_files import TRUE_WORDS
from clussvc.resources.types.postgresql.server.connection import driver_problems
from clussvc.resources.types.postgresql.server.origin import discard_code, settle_origin, unlogged_tables
from clussvc.system.guarded import GuardedPath

VERSION_MIN: Final = 13
"""The first version with all settings that a replica is started with."""
DEFAULT_ROOT: Final = GuardedPath("/var/lib/postgresql")
_NODE_SETTINGS: Final = (
    *(*PRELOADS, *TLS_FILES, "ssl", "dynamic_library_path", "logging_collector", "log_directory"),
    *("lc_messages", "lc_monetary", "lc_numeric", "lc_time", "timezone", "log_timezone"),
)
"""The settings that depend on files of a node. Others are not sent to the command, because they can hold passwords."""


@job(exclusive=False)
def inspect(context: Job, data: str) -> str:
    """Return the major version of the database in a directory, or an empty string."""
    return data_directory.version_of(GuardedPath(data))


@job(exclusive=False)
def check_source(context: Job, group: str, data: str, config: str, given: Mapping[str, Any]) -> dict[str, Any]:
    """Examine the existing database. Return findings, the replica's properties, and what each node must provide."""
    source = _resolve_source(GuardedPath(data))
    version = data_directory.version_of(source)
    if not version.isdecimal() or int(version) < VERSION_MIN:
        raise ClusterError("not-supported", f"{source} is from PostgreSQL {version[:10]}, which is too old. Upgrade it")
    user = _owner(source)
    main = GuardedPath(config) if config else find_config(source, user)
    if not main.is_file():
        raise ClusterError("bad-argument", f"{main} does not exist. Name the postgresql.conf of the data with --config")
    mount, links = prerequisites.mount_of(source), data_sets.links_in(source)
    root = DEFAULT_ROOT if mount in (prerequisites.mount_of(DEFAULT_ROOT), GuardedPath("/")) else mount
    values = {"Folder": str(root / group), "User": user, "WalFolder": str(links.get(source / "pg_wal", ""))}
    imported = ImportedConfig(source, main, user)
    port = imported.settings.get("port", "")
    chosen = {**values, "Port": int(port) if port.isdecimal() else 5432, **given}
    context = replace(context, values={**context.values, **chosen})
    # All nodes will create these very locations for the user.
    link_problems = prerequisites.link_problems(source, user, links)
    found: dict[str, Any] = {
        "problems": [*imported.problems, *link_problems, *_location_problems(context, source)],
        "risks": [],
        "notes": list(_notes(source, imported.settings)),
        "data": str(source),
        "config": str(main),
        "values": chosen,
        "version": version,
        "running": bool(data_directory.processes_in(source)),
        "catalog": {},
        "settings": {name: value for name, value in imported.settings.items() if name in _NODE_SETTINGS},
        "sizes": prerequisites.sizes_of(source, context.layout.directory),
        "locations": sorted(map(str, links.values())),
        "libc": " ".join(platform.libc_ver()),
    }
    found["mounts"] = {name: str(prerequisites.mount_of(GuardedPath(name))) for name in found["sizes"]}
    try:
        programs = prerequisites.require_programs(context, str(context.values["ProgramFolder"]), version)
    except ClusterError:
        return found  # check_node reports it.
    found["problems"] += prerequisites.settings_problems(context, programs, imported.settings | {"ssl": "off"}, source)
    _examine_data(context, programs, source, found)
    return found


def _examine_data(context: Job, programs: Path, source: GuardedPath, found: dict[str, Any]) -> None:
    problems, risks, user = found["problems"], found["risks"], context.layout.user
    problems += (state := _state_problems(context, programs, source))
    context.progress("Reading the system catalogs")
    try:
        if found["running"]:
            port, sockets = (source / "postmaster.pid").read_text().split("\n")[3:5]
            found["catalog"] = catalog.of_running(context, programs, str(source / sockets), int(port))
        elif not state:
            found["catalog"] = catalog.of_stopped(context, programs, source)
    except (ClusterError, OSError, ValueError) as error:
        if 'database "postgres" does not exist' in str(error):
            problems.append("the database postgres does not exist, but the cluster connects to it. Create it")
        else:
            risks.append(
                f"extensions and locales were not checked, because the catalogs cannot be read: {error_text(error)}"
            )
    if user not in found["catalog"].get("superusers", [user]):
        problems.append(
            f'the cluster connects as {user}, which is no superuser. Run: CREATE ROLE "{user}" SUPERUSER LOGIN'
        )
    if unlogged_tables(source):
        names = ", ".join(f"{name} in {database}" for name, database in found["catalog"].get("unlogged", {}).items())
        risks.append(
            f"all rows of unlogged tables will be lost at the first switchover or failover{names and f' ({names})'}."
            " Run ALTER TABLE ... SET LOGGED"
        )
    if (source / "standby.signal").exists():
        risks.append(f"{source} is a standby, and may lack commits. Adopt the data of its primary")


def _state_problems(context: Job, programs: Path, source: GuardedPath) -> list[str]:
    if pids := data_directory.processes_in(source):
        return [f"a server is running on {source} (process {pids[0]}). Stop it, and disable whatever starts it"]
    clean = control_of(context, programs, source)["Database cluster state"].startswith("shut down")
    if not clean or any((source / name).exists() for name in ("backup_label", "recovery.signal")):
        return [f"{source} was not shut down cleanly, or is a backup. Start its server, let it recover, and stop it"]
    return []


def _location_problems(context: Job, source: GuardedPath) -> Iterator[str]:
    directory, mount = context.layout.directory, prerequisites.mount_of(source)
    if prerequisites.mount_of(directory) != mount:
        yield f"{directory} is on another file system than {source}. Give --folder with a new directory under {mount}"
    elif source.is_relative_to(directory.resolve()):
        yield f"{directory} contains {source}. Give --folder with a new directory"
    elif directory.resolve().is_relative_to(source) and not directory.parent == source == mount:
        yield f"{directory} is inside {source}. Give --folder with another directory, or leave the option out"
    if (source.parent / "access.conf").exists() and (source.parent / "origin").exists():
        yield f"{source} is in the directory of a replica of the cluster. If its group was deleted, move it out"


def _notes(source: GuardedPath, settings: Mapping[str, str]) -> Iterator[str]:
    if slots := sorted(each.name for each in source.glob("pg_replslot/*")):
        yield f"the replication slots {', '.join(slots)} exist only on this node. Drop those of former standbys"
    if settings.get("archive_command"):
        yield "archive_command must work on every node. Give your backup tool the new data directory and socket"
    for name in (name for name, value in settings.items() if str(source) in value):
        yield f"{name} mentions {source}, which will be moved. Correct the setting"
    if (source / "patroni.dynamic.json").exists():
        yield "Patroni has managed this database. Keep it disabled on all machines, or it promotes another member"


@job(exclusive=False)
def check_node(context: Job, source: Mapping[str, Any], is_source: bool) -> dict[str, list[str]]:
    """Check that this node provides what ``check_source`` has found."""
    context = replace(context, values={**context.values, **source["values"]})
    layout, version, risks, notes = context.layout, source["version"], [], []
    problems = driver_problems()
    for each in missing(ports=[] if is_source and source["running"] else [layout.port]):
        problems.append(f"{each}. Stop that program, or give --port")
    for path in (layout.directory, *(() if is_source else map(GuardedPath, source["locations"]))):
        if path.is_file() or any(each.name != "lost+found" for each in path.glob("*")):
            problems.append(f"{path} is not empty. Move its contents away")
    if not is_source:
        problems += prerequisites.space_problems(source["sizes"])
    for name, mount in source["mounts"].items():
        if mount != "/" and prerequisites.mount_of(GuardedPath(name)) == GuardedPath("/"):
            notes.append(f"{name} will be on the root file system, because nothing is mounted at {mount}")
    libc = " ".join(platform.libc_ver())
    if libc != source["libc"] and set(source["catalog"].get("locales", ())) - {"C", "POSIX"}:
        risks.append(
            f"{libc} may sort text unlike {source['libc']}, which corrupts indexes. Use one release everywhere"
        )
    try:
        problems += _file_problems(context, source["settings"])
        programs = prerequisites.require_programs(context, str(context.values["ProgramFolder"]), version)
        problems += prerequisites.catalog_problems(context, programs, version, source["catalog"])
        problems += prerequisites.settings_problems(context, programs, source["settings"], layout.data)
    except ClusterError as error:
        problems.append(error.message)
    return {"problems": problems, "risks": risks, "notes": notes}


def _file_problems(context: Job, settings: Mapping[str, str]) -> Iterator[str]:
    user = context.layout.user
    for switch, names, test in (("ssl", TLS_FILES, "-r"), ("logging_collector", ("log_directory",), "-w")):
        for name in names if settings.get(switch, "").lower() in TRUE_WORDS else ():
            if (path := settings.get(name, "")).startswith("/") and context.run(["test", test, path]).status:
                yield f"{name} is {path}, which is missing or not accessible to {user}. Provide it on this node"
    parent = next(each for each in context.layout.directory.parents if each.exists())
    if context.run(["test", "-x", parent]).status:
        yield f"{user} cannot enter {parent}. Correct its permissions"


@job(exclusive=True)
def prepare(context: Job, locations: list[str]) -> None:
    """Create the replica's directory, and those of the tablespaces and the WAL."""
    for path in (context.layout.directory, *map(GuardedPath, locations)):
        data_sets.make_directory(context.layout, path)


@job(exclusive=True)
def move_in(context: Job, data: str, config: str) -> str:
    """Move the data into the replica's directory. Return the value of Discard that their unlogged tables need."""
    layout, source = context.layout, GuardedPath(data)
    if not relocation.has_begun(layout):
        programs = data_directory.find_programs(str(context.values["ProgramFolder"]), data_directory.version_of(source))
        imported = ImportedConfig(source, GuardedPath(config), layout.user)
        if problems := [*imported.problems, *_state_problems(context, programs, source)]:
            raise ClusterError("data-unusable", problems[0])
        relocation.begin(layout, source, GuardedPath(config), imported)
    try:
        relocation.move_in(layout, source, GuardedPath(config))
    except OSError as error:
        remedy = "Fix that"
        if error.errno == errno.EXDEV:
            remedy = "An overlay file system cannot rename a directory of its image. Replace it by a copy (cp -a)"
        problem = f"the groups exist, but {source} could not be moved to {layout.data} ({error.strerror})"
        raise ClusterError("failed", f"{problem}. {remedy} and repeat the command, or use --rollback") from error
    settle_origin(layout)
    return discard_code(layout, "unlogged") if unlogged_tables(layout.data) else ""


@job(exclusive=False)
def check_rollback(context: Job, data: str, config: str, version: str) -> None:
    """Raise ClusterError if the data cannot return to their former directory."""
    layout, source = context.layout, GuardedPath(data)
    present = data_directory.version_of(layout.data)
    if not present:
        return
    if present != version:
        raise ClusterError("not-supported", f"the data were upgraded to PostgreSQL {present}. Roll that back first")
    if not relocation.has_begun(layout):
        raise ClusterError("no-data", f"{layout.directory / relocation.JOURNAL} is missing. Move the data by hand")
    if any(each != layout.directory and each.name != "lost+found" for each in source.glob("*")):
        raise ClusterError("data-exists", f"{source} is not empty. Move its contents away")
    for path in (source.parent, GuardedPath(config)):
        if not path.exists() and not path.is_relative_to(source):
            raise ClusterError("no-data", f"{path} no longer exists. Restore it")


@job(exclusive=True)
def move_out(context: Job, data: str, config: str) -> None:
    """Move the data back to their former directory."""
    relocation.move_out(context.layout, GuardedPath(data), GuardedPath(config))


def _resolve_source(given: GuardedPath) -> GuardedPath:
    """Return the data directory without links. Whoever made them must be able to read the data that they lead to."""
    source = given.resolve()
    with contextlib.suppress(FileNotFoundError), (given / "PG_VERSION").open("rb") as version:
        if os.path.samestat(os.fstat(version.fileno()), (source / "PG_VERSION").lstat()):
            return source
    raise ClusterError("no-data", f"{given} holds no database. Name the directory that has PG_VERSION")


def _owner(source: GuardedPath) -> str:
    try:
        if source.stat().st_uid:
            return source.owner()
    except KeyError:
        pass
    raise ClusterError("data-unusable", f"{source} belongs to root or an unknown user. Give it to the server's user")
