"""The jobs of ``cluster postgresql update`` and ``cluster postgresql upgrade``."""

from __future__ import annotations

import contextlib
import hashlib
import os
import re
import stat
import time
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, Final

from clussvc.model.errors import ClusterError, error_text
from clussvc.plugin.sdk.server import listed
from clussvc.resources.types.postgresql.backup import pgbackrest
from clussvc.resources.types.postgresql.config.node_files import save_node_files
from clussvc.resources.types.postgresql.config.sessions import session_options
from clussvc.resources.types.postgresql.jobs.job import Job, job
from clussvc.resources.types.postgresql.migration import catalog, pg_upgrade, prerequisites
from clussvc.resources.types.postgresql.migration.tools import installed_version, output_of, scratch_directory
from clussvc.resources.types.postgresql.server import data_directory, data_sets
from clussvc.resources.types.postgresql.server.data_directory import version_of
from clussvc.resources.types.postgresql.server.layout import EXCHANGING, SLOT_PREFIX, ReplicaLayout
from clussvc.resources.types.postgresql.server.origin import (
    Origin,
    discard_code,
    origin_of,
    record_origin,
    settle_origin,
    unlogged_tables,
)
from clussvc.resources.types.postgresql.server.programs import UPGRADE
from clussvc.system.guarded import GuardedPath

KEEPS_SLOTS_VERSION: Final = 17
KEEPS_STATISTICS_VERSION: Final = 18
BACKLOG_AGE_MAX_S: Final = 60
SPOOL: Final = "unarchived"
FINGERPRINT: Final = "pg_stat_tmp/clussvc.kept"
"""In a kept set: a digest of the names, sizes and times of its files outside the data directory."""


@job(exclusive=False)
def inspect_versions(context: Job, programs: str) -> dict[str, Any]:
    """Return the running and the installed version, and whether a restart would run another server program."""
    layout = context.layout
    found = prerequisites.require_programs(context, programs, version_of(layout.data))
    with layout.connect() as session:
        running = session.query("show server_version")[0][0].split()[0]
    installed = installed_version(context, found)
    outdated = running != installed
    with contextlib.suppress(PermissionError):
        outdated |= not os.path.samefile(f"/proc/{layout.postmaster_pid()}/exe", found / "postgres")
    return {"node": context.node, "running": running, "installed": installed, "outdated": outdated}


@job(exclusive=False)
def inspect_primary(context: Job) -> dict[str, Any]:
    """Return the major version of the running database, and what it needs on a node."""
    layout = context.layout
    return {
        "version": version_of(layout.data),
        "catalog": catalog.of_running(context, context.programs, str(layout.directory), layout.port),
        "slots": inspect_slots(context),
    }


@job(exclusive=False)
def inspect_slots(context: Job) -> dict[str, str]:
    """Return the types of the users' replication slots by name."""
    with context.layout.connect() as session:
        rows = session.query("select slot_name, slot_type from pg_catalog.pg_replication_slots where not temporary")
    return {name: kind for name, kind in rows if not name.startswith(SLOT_PREFIX)}


@job(exclusive=False)
def check_programs(context: Job, programs: str, primary: Mapping[str, Any]) -> dict[str, list[str]]:
    """Check that other programs of the same major version can run the database."""
    found = prerequisites.require_programs(context, programs, primary["version"])
    problems = prerequisites.settings_problems(
        context, found, pg_upgrade.settings_of(context.layout), context.layout.data
    )
    return {
        "problems": [*problems, *prerequisites.catalog_problems(context, found, primary["version"], primary["catalog"])]
    }


@job(exclusive=False)
def check(
    context: Job, version: str, programs: str, primary: Mapping[str, Any], is_primary: bool
) -> dict[str, list[str]]:
    """Check that this node can run the database with a new major version. The servers keep running."""
    layout, settings = context.layout, pg_upgrade.settings_of(context.layout)
    problems = list(_file_problems(layout, version))
    found = {"problems": problems, "risks": list(_archive_risks(layout)), "notes": list(_location_notes(layout))}
    if is_primary:
        found["risks"] += _slot_risks(primary)
        if settings.get("archive_command") and not pgbackrest.is_configured(context.values):
            found["notes"].append("the upgraded database has a new system identifier. Give it a new archive and backup")
    try:
        new = prerequisites.require_programs(context, programs, version, *UPGRADE)
        lacking = list(prerequisites.catalog_problems(context, new, version, primary["catalog"]))
        rejected = prerequisites.settings_problems(context, new, settings, layout.data)
        problems += lacking + rejected
        if pgbackrest.is_configured(context.values) or "pgbackrest" in settings.get("archive_command", ""):
            problems += _pgbackrest_problems(context, new, version)
        if (user := primary["catalog"]["install_user"]) != layout.user:
            problems.append(f"pg_upgrade must connect as {user}, who created the database. Rename it to {layout.user}")
        elif is_primary and _is_safe_in_shell(layout):
            problems += _option_problems(context, new, primary["catalog"]["column_options"])
            conversion = pg_upgrade.Conversion(context, new, version, primary["catalog"]["template"])
            conversion.check(with_settings=not rejected)
    except ClusterError as error:
        problems.append(error.message)
    return found


def _is_safe_in_shell(layout: ReplicaLayout) -> bool:
    return not re.search(r"""['"`$\\\n]""", str(layout.directory))


def _file_problems(layout: ReplicaLayout, version: str) -> Iterator[str]:
    yield from prerequisites.link_problems(layout.data, layout.user, data_sets.links_in(layout.data))
    yield from prerequisites.space_problems(prerequisites.sizes_of(layout.data, layout.directory))
    if obstacle := data_sets.obstacle(layout):
        yield obstacle
    elif prerequisites.mount_of(layout.data) != prerequisites.mount_of(layout.directory):
        yield f"{layout.data} is a file system of its own, and cannot be renamed. Mount the disk at {layout.directory}"
    if not _is_safe_in_shell(layout):
        yield f"{layout.directory} has a character that pg_upgrade would pass to a shell. Rename the directory"
    if not (layout.directory / pg_upgrade.UPGRADING).exists():
        for path in pg_upgrade.tablespace_directories(layout, version):
            yield f"{path} exists, but the upgraded tablespace belongs there. Move it away"


def _location_notes(layout: ReplicaLayout) -> Iterator[str]:
    for target in data_sets.links_in(layout.data).values():
        if data_sets.beside(target, "old").parent == target:
            yield (
                f"{target} is a mount point or a link, so the old files are kept inside it. Until you discard"
                " them, a diverged replica cannot be rewound and needs a base backup"
            )


def _archive_risks(layout: ReplicaLayout) -> Iterator[str]:
    for path in (*layout.directory.glob(f"{SPOOL}/0*"), *layout.data.glob("pg_wal/archive_status/*.ready")):
        with contextlib.suppress(FileNotFoundError):
            age_s = time.time() - path.stat().st_mtime
            if age_s > BACKLOG_AGE_MAX_S and pg_upgrade.settings_of(layout).get("archive_mode", "off") != "off":
                yield "WAL is waiting for the archive, and would never be sent after the upgrade. Repair archiving"
                return


def _slot_risks(primary: Mapping[str, Any]) -> Iterator[str]:
    for name, kind in primary["slots"].items():
        if kind == "logical" and int(primary["version"]) >= KEEPS_SLOTS_VERSION:
            yield f"pg_upgrade fails if the logical slot {name} has unread changes. Stop all writers first"
        else:
            yield f"the {kind} slot {name} will be lost, with any changes that its client has not read"
    for name in primary["catalog"]["subscriptions"] if int(primary["version"]) < KEEPS_SLOTS_VERSION else ():
        yield f"the subscription {name} will be disabled, and lose its tables and its position. Set it up again later"


def _option_problems(context: Job, programs: Path, options: Mapping[str, str]) -> Iterator[str]:
    """Try the column options on an empty database, which ``pg_upgrade --check`` does not do.

    A minor release can add one, as 17.12 did. Earlier releases of the next major version then reject the schema.
    """
    names = [name for name in options if re.fullmatch(r"\w+", name) and not name.startswith("n_distinct")]
    if not names:
        return
    script = "\n".join(["create table t (c int)", *(f'alter table t alter c set ("{name}" = 1)' for name in names)])
    with scratch_directory(context) as scratch:
        output_of(context, programs / "initdb", "--no-sync", "--auth=peer", scratch)
        server = (programs / "postgres", "--single", "-F", "-D", scratch, "postgres")
        output = output_of(context, "sh", "-c", 'echo "$0" | "$@"', script, *server)
    for name in re.findall(r'unrecognized parameter "(\w+)"', output):
        yield (
            f"PostgreSQL {installed_version(context, programs)} does not know the column option {name} of the database"
            f" {options[name]}. Install its latest minor release"
        )


def _pgbackrest_problems(context: Job, programs: Path, version: str) -> Iterator[str]:
    """Try pgBackRest on an empty database of the new version, with a temporary repository."""
    with scratch_directory(context) as scratch:
        output_of(context, programs / "initdb", "--no-sync", "--auth=peer", scratch / "pg1")
        paths = (f"--{name}-path={scratch / name}" for name in ("pg1", "repo1", "lock", "log"))
        done = context.run(["pgbackrest", "--no-config", "--stanza=trial", *paths, "--no-online", "stanza-create"])
    if done.status:
        release, reason = output_of(context, "pgbackrest", "version"), "".join(re.findall("ERROR: (.*)", done.output))
        yield f"{release} cannot back up PostgreSQL {version} ({reason}). Install a newer pgBackRest"


@job(exclusive=True)
def convert(context: Job, version: str, programs: str, template: list[str]) -> None:
    """Run pg_upgrade on the stopped data of the last primary, unless that has been done."""
    new = prerequisites.require_programs(context, programs, version, *UPGRADE)
    try:
        pg_upgrade.Conversion(context, new, version, template).convert()
    except (ClusterError, OSError) as error:
        raise ClusterError("upgrade-failed", error_text(error)) from error


@job(exclusive=True)
def clean(context: Job) -> None:
    """Remove the servers and files of a conversion that is abandoned."""
    pg_upgrade.stop_leftover_servers(context)
    pg_upgrade.remove_staged(context.layout)


@job(exclusive=True)
def inspect_data(context: Job) -> dict[str, Any]:
    """Return the major version of the data, which is empty during an exchange, their origin and their identifier."""
    layout = context.layout
    version = "" if (layout.directory / EXCHANGING).exists() else version_of(layout.data)
    made = bool(version) and origin_of(layout) is Origin.MADE
    return {"version": version, "made": made, "system": data_directory.system_identifier(layout.data)}


@job(exclusive=False)
def check_rollback(context: Job, version: str, programs: str, label: str, is_primary: bool) -> dict[str, list[str]]:
    """Check that this node has the old programs and, if it is to become the primary, the old data."""
    layout = context.layout
    found = prerequisites.require_programs(context, programs, version)
    problems = prerequisites.settings_problems(context, found, _shared_settings(context), layout.data)
    unexchanged = version_of(layout.data) == version or (layout.directory / EXCHANGING).exists()
    if is_primary and not unexchanged and not _is_intact(layout, label):
        kept = data_sets.directory_of(layout, label)
        problems.append(f"{kept} was discarded or changed. Name another node with --node, or restore a backup")
    return {"problems": problems}


def _shared_settings(context: Job) -> dict[str, str]:
    pairs = (each.partition("=") for each in listed(context.values, "Settings"))
    return {name.strip().lower(): re.sub(r"^'(.*)'$", r"\1", value.strip()) for name, _, value in pairs}


@job(exclusive=True)
def exchange(context: Job, version: str, use: str, keep_as: str, is_primary: bool, system: int) -> str:
    """Keep data of another major version under the label ``keep_as``, and put the set ``use`` in their place.

    A replica without that set is left empty, and gets its own configuration files back with a base backup of the
    database ``system``. Return the value of Discard that unlogged tables need. Raises ClusterError(``data-outdated``)
    if the old data have been used since the conversion.
    """
    layout = context.layout
    data_sets.finish_exchange(layout)
    present = version_of(layout.data)
    if present != version:
        if use == pg_upgrade.STAGED:
            if not pg_upgrade.is_converted(context):
                raise ClusterError("data-outdated", "the old database was started after pg_upgrade had copied it")
        elif not _is_intact(layout, use):
            if is_primary:
                raise ClusterError("no-data", f"{data_sets.directory_of(layout, use)} was discarded or changed")
            use = ""
        if present:
            _close(layout, keep_as)
        if present and not use and not (carried := layout.directory / f"node-files.{system}").exists():
            save_node_files(layout)
            for saved in layout.directory.glob(f"node-files.{data_directory.system_identifier(layout.data)}"):
                saved.rename(carried)
        if present or use:
            data_sets.exchange(layout, use=use, keep_as=keep_as)
    if not version_of(layout.data):
        return ""
    clean(context)
    if not is_primary:
        return ""
    # As foreign data they start without restore_command, which could fetch the timelines of the other version.
    settle_origin(layout)
    return discard_code(layout, "unlogged") if unlogged_tables(layout.data) else ""


def _close(layout: ReplicaLayout, label: str) -> None:
    """Prepare the present data for being kept. Their unarchived WAL must not reach the other version's archive."""
    data_directory.refuse_second_server(layout.data)
    data_sets.make_directory(layout, (layout.data / FINGERPRINT).parent)
    if any(layout.directory.glob(f"{SPOOL}/*")):
        (layout.directory / SPOOL).rename((layout.data / FINGERPRINT).with_name(f"{SPOOL}.{label}.{os.getpid()}"))
    layout.write(f"data/{FINGERPRINT}", _fingerprint(layout, layout.data), durable=True)


def _is_intact(layout: ReplicaLayout, label: str) -> bool:
    kept = data_sets.directory_of(layout, label)
    return (kept / FINGERPRINT).exists() and (kept / FINGERPRINT).read_text() == _fingerprint(layout, kept)


def _fingerprint(layout: ReplicaLayout, data: GuardedPath) -> str:
    """Return a digest of the tablespaces and the WAL directory, which reveals a missing disk or a manual pg_rewind."""
    digest = hashlib.sha256()
    for link, target in sorted(data_sets.checked_links(layout, data).items()):
        for entry in sorted(data_sets.contents(target, version_of(data), is_wal=link.name == "pg_wal")):
            for path, own in sorted([(entry, entry.lstat()), *entry.descendants()]):
                status = path.stat() if stat.S_ISLNK(own.st_mode) and path.exists() else own
                if stat.S_ISREG(status.st_mode):
                    digest.update(os.fsencode(f"{path.relative_to(target)} {status.st_size} {status.st_mtime_ns}\n"))
    return digest.hexdigest()


@job(exclusive=False)
def restore_origin(context: Job) -> None:
    """Let the cluster replace the data again, as it could before the exchange."""
    if version_of(context.layout.data) and origin_of(context.layout) is Origin.ADOPTED:
        record_origin(context.layout, Origin.MADE)


@job(exclusive=False)
def analyze(context: Job) -> None:
    """Create the planner's statistics, beginning with rough ones for the tables that have none."""
    layout = context.layout
    stages = [["--analyze-in-stages"]]
    if int(version_of(layout.data)) >= KEEPS_STATISTICS_VERSION:
        stages = [["--analyze-in-stages", "--missing-stats-only"], ["--analyze-only"]]
    options = session_options(version_of(layout.data))
    context.progress("Creating statistics")
    for stage in stages:
        argv = ("-h", str(layout.directory), "-p", str(layout.port), "--all", pg_upgrade.parallel_jobs(), *stage)
        output_of(context, context.programs / "vacuumdb", *argv, environment={"PGOPTIONS": options})


@job(exclusive=False)
def inspect_scripts(context: Job) -> list[str]:
    """Return the SQL scripts that pg_upgrade has left for the administrator."""
    return sorted(map(str, (context.layout.directory / pg_upgrade.LOGS).glob("*.sql")))
