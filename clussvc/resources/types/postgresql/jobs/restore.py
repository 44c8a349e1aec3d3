"""The jobs of a point-in-time recovery, and those for kept data.

``source`` holds the properties of a repository that the command has named. A *journal* on the node of the new primary
exists from before the database is stopped until it runs again, and lets a repeated command continue.
"""

from __future__ import annotations

import time
from typing import Any, Final

from clussvc.model.errors import ClusterError
from clussvc.resources.types.postgresql.backup import kept_data
from clussvc.resources.types.postgresql.backup.archive_spool import SEGMENT, ArchiveSpool
from clussvc.resources.types.postgresql.backup.kept_data import STAGED
from clussvc.resources.types.postgresql.backup.recovery_plan import RecoveryPlan, Target, archive_for, plan_recovery
from clussvc.resources.types.postgresql.backup.recovery_server import stop_leftover_server
from clussvc.resources.types.postgresql.backup.repository import Repository, opened
from clussvc.resources.types.postgresql.backup.staging import Staging
from clussvc.resources.types.postgresql.config.node_files import save_node_files
from clussvc.resources.types.postgresql.jobs.backup import changed
from clussvc.resources.types.postgresql.jobs.job import Job, job
from clussvc.resources.types.postgresql.server import data_directory, data_sets
from clussvc.resources.types.postgresql.server.layout import EXCHANGING, ReplicaLayout
from clussvc.resources.types.postgresql.server.origin import Origin, origin_of, record_origin
from clussvc.resources.types.postgresql.server.timelines import newest_timeline
from clussvc.system.guarded import GuardedPath

JOURNAL: Final = "restoring"


@job(exclusive=False)
def inspect(context: Job, *, sizes: bool = False) -> dict[str, Any]:
    """Return the identity of the present data, the kept sets, and the journal with its phase."""
    layout, sets = context.layout, {}
    for label in kept_data.kept_labels(layout):
        data = data_sets.directory_of(layout, label)
        sets[label] = {
            "path": str(data),
            "version": data_directory.version_of(data),
            "size_bytes": kept_data.size_bytes(data) if sizes else None,
            "record": kept_data.read_record(layout, label),
        }
    journal = kept_data.read_record(layout, JOURNAL)
    return {
        "version": data_directory.version_of(layout.data),
        "system": str(data_directory.system_identifier(layout.data) or ""),
        "timeline": newest_timeline(layout.data),
        "obstacle": data_sets.obstacle(layout),
        "sets": sets,
        "journal": journal and {**journal, "phase": _phase(layout, journal)},
    }


def _phase(layout: ReplicaLayout, journal: dict[str, Any]) -> str:
    if (layout.directory / EXCHANGING).exists():
        return "installed"
    if not journal.get("inode") or data_sets.directory_of(layout, journal["use"]).exists():
        return "begun"
    if not layout.has_data or layout.data.stat().st_ino != journal["inode"]:
        return "obsolete"
    return "installed" if origin_of(layout) is Origin.RESTORE else "promoted"


@job(exclusive=False)
def check_directory(context: Job, directory: str) -> None:
    """Check that a new group can use this directory."""
    path, own = GuardedPath(directory).resolve(), context.layout
    used = any(each.name != "lost+found" for each in path.glob("*"))
    if used or path == own.directory.resolve() or path.is_relative_to(own.data.resolve()):
        raise ClusterError("data-exists", f"{directory} is in use or not empty. Choose another --folder")


@job(exclusive=False)
def check_target(context: Job, target: dict[str, Any], source: dict[str, Any]) -> dict[str, Any]:
    """Return the backup and the timeline that a restore would use."""
    with opened(changed(context.values, source), context.run) as repository:
        plan = _plan(repository, Target(**target))
    first, archive = plan.backups[0], plan.archive
    return {"backup": first.label, "timeline": plan.timeline, "version": archive.version, "system": archive.system}


@job(exclusive=False)
def check_archived(context: Job) -> None:
    """Check that the stopped primary has archived all its WAL segments."""
    spool = ArchiveSpool(context.layout)
    names = [*(each.name for each in spool.files()), *(each.stem for each in spool.ready())]
    if waiting := sorted(filter(SEGMENT.fullmatch, names)):
        problem = f"the WAL from {waiting[0]} on was not archived, so the restore is cancelled"
        raise ClusterError("archive-failed", f"{problem}. Repair the archive, and repeat the command")


def _plan(repository: Repository, target: Target) -> RecoveryPlan:
    catalog = repository.catalog()
    return plan_recovery(catalog, repository.histories(archive_for(catalog, target)), target, time.time())


@job(exclusive=True)
def stage(context: Job, target: dict[str, Any], source: dict[str, Any], *, is_copy: bool) -> dict[str, Any]:
    """Restore and recover beside the present data, from the repository of the job's second database."""
    with opened(changed(context.other_values, source), context.run) as repository:
        return Staging(context, repository, _plan(repository, Target(**target)), is_copy=is_copy).run()


@job(exclusive=True)
def begin(context: Job, journal: dict[str, Any]) -> None:
    """Write the journal."""
    kept_data.write_record(context.layout, JOURNAL, journal)


@job(exclusive=True)
def install(context: Job, journal: dict[str, Any]) -> None:
    """Put the data of the new primary in place, marked as a restore."""
    layout, use = context.layout, journal["use"]
    data_sets.finish_exchange(layout)
    data, record = data_sets.directory_of(layout, use), kept_data.read_record(layout, use)
    if not record or (use == STAGED and record["request"]["target"] != journal["request"]["target"]):
        raise ClusterError("no-data", f"{data} was changed by another command. Repeat this one")
    data_directory.refuse_second_server(data)
    if use != STAGED and record["origin"] != Origin.RESTORE.value:
        kept_data.set_recovery(layout, data, {"recovery_target_timeline": str(newest_timeline(data))})
    made = use == STAGED or record["origin"] == Origin.MADE.value
    kept_data.write_record(layout, JOURNAL, {**journal, "inode": data.stat().st_ino, "made": made})
    _exchange(context, use, journal)


@job(exclusive=True)
def set_aside(context: Job, journal: dict[str, Any]) -> None:
    """Keep a replica's data. It then takes a base backup or, in an undo, continues with its earlier data."""
    layout, use = context.layout, journal["use"]
    if not layout.directory.exists():
        return
    data_sets.finish_exchange(layout)
    kept_data.remove_record(layout, JOURNAL)
    if data_sets.directory_of(layout, journal["keep_as"]).exists():
        return
    record = kept_data.read_record(layout, use) if use in data_sets.labels(layout) else {}
    if record.get("usable") and (origin := Origin(record["origin"])).is_own:
        _exchange(context, use, journal)
        record_origin(layout, origin)
    else:
        _exchange(context, "", journal)


def _exchange(context: Job, use: str, journal: dict[str, Any]) -> None:
    layout = context.layout
    if layout.data.exists():
        data_directory.refuse_second_server(layout.data)
        record = {"origin": origin_of(layout).value, "usable": layout.has_data}
        record |= {"in_sync": context.node in journal["in_sync"], "primary": context.node == journal["owner"]}
        kept_data.write_record(layout, journal["keep_as"], record)
        save_node_files(layout)
    data_sets.exchange(layout, use=use, keep_as=journal["keep_as"])
    if use:
        kept_data.remove_record(layout, use)


@job(exclusive=True)
def finish(context: Job) -> None:
    """Remove the journal. Data that the cluster has restored may later be replaced like those of any replica."""
    layout = context.layout
    journal = kept_data.read_record(layout, JOURNAL)
    if journal.get("made") and _phase(layout, journal) == "promoted" and origin_of(layout) is Origin.ADOPTED:
        record_origin(layout, Origin.MADE)
    kept_data.remove_record(layout, JOURNAL)


@job(exclusive=True)
def discard(context: Job, label: str) -> None:
    """Delete a kept set."""
    layout = context.layout
    data_sets.finish_exchange(layout)
    if label in kept_data.kept_labels(layout):
        data = data_sets.directory_of(layout, label)
        if label == STAGED:
            stop_leftover_server(data, layout.user)
        data_directory.refuse_second_server(data)
        context.progress(f"deleting {data}")
        kept_data.discard(layout, label)
