"""Puts the data of a backup in place of those of a stopped application."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from clussvc.api.engine.cluster import Cluster
from clussvc.api.engine.run import Run
from clussvc.api.engine.typed_state import from_json, to_json
from clussvc.model.suggestions import command
from clussvc.plugin.app_backup import catalog, requests
from clussvc.plugin.app_backup.application import Application
from clussvc.plugin.app_backup.catalog import Backup, Part
from clussvc.plugin.app_backup.operations.common import describe, run_job
from clussvc.plugin.replica_admin.operations.replica_set import failure

Placement = list[tuple[Any, str]]
"""The parts of a backup as JSON, each with the directory or database that receives it."""


def find_backup(cluster: Cluster, group: str, backup_id: str | None, source: str | None = None) -> Backup:
    """Return the named backup, or the newest. Raises Failed."""
    backups = [from_json(Backup, row) for row in cluster.call(requests.backups(group, source))]
    named = next((backup for backup in backups if backup.id == backup_id), None)
    chosen = named if backup_id else catalog.newest(backups)
    if chosen is None:
        listing = command("application", "backups", group, *(("--from", source) if source else ()))
        problem = f"{source or group} has no backup {backup_id or 'to restore'}."
        raise failure(f"{problem} To list its backups: {listing}", "no-backups")
    return chosen


def placement_of(backup: Backup, application: Application) -> Placement:
    """Decide which directory or database receives each part. Raises Failed."""
    files = [part for part in backup.parts if not part.engine]
    placement = _matched(files, application.directories, application.group, "disk")
    for engine in sorted({part.engine for part in backup.parts} - {""}):
        dumps = [part for part in backup.parts if part.engine == engine]
        names = [name for name, kind in application.databases.items() if kind == engine]
        placement += _matched(dumps, names, application.group, f"{engine} database")
    return placement


def _matched(parts: Sequence[Part], targets: Sequence[str], group: str, noun: str) -> Placement:
    """Match equal names, and then the one part and the one target that are left."""
    pairs = [(part, part.name) for part in parts if part.name in targets]
    others = [part for part in parts if part.name not in targets]
    free = [target for target in targets if target not in {part.name for part in parts}]
    if len(others) == len(free) == 1:
        pairs.append((others[0], free[0]))
    elif others:
        problem = f"The backup contains {others[0].name}, and group '{group}' has no {noun} of that name."
        raise failure(f"{problem} Add one.", "not-supported")
    return [(to_json(part), target) for part, target in pairs]


def fetch(run: Run, group: str, placement: Placement, source: str | None = None) -> None:
    """Read the backup, without changing the present data."""
    run_job(run, group, "fetch", source=source, writes=True, placement=placement)


def install(run: Run, group: str, placement: Placement, source: str | None = None) -> None:
    """Replace the data. Raises Failed, after which they may be a mixture."""
    _require_stopped(run, group)
    run_job(run, group, "install", source=source, writes=True, placement=placement)
    _require_stopped(run, group)


def _require_stopped(run: Run, group: str) -> None:
    active = describe(run, group).active
    if active:
        raise failure(f"{', '.join(active)} was started during the restore of {group}.", "backup-disturbed")
