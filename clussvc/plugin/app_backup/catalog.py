"""Backups as sets of restic snapshots, and which of them to keep. The tags are a stored format.

Each directory and each database is one snapshot. A last, tiny one names them. Without it they are not a backup: they
may be from a first pass, a dump that broke off, or a time when a program ran.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final
from urllib.parse import quote, unquote

Snapshot = Mapping[str, Any]
"""An item of ``restic snapshots --json``."""

OWN_TAG: Final = "clussvc"
REGULAR: Final = ""
BEFORE_RESTORE: Final = "before-restore"
BEFORE_DEPLOYMENT: Final = "before-deployment"
FAILED_DEPLOYMENT: Final = "failed-deployment"
"""The occasions of backups. Each ends the ids of its backups."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Part:
    """One directory or database of a backup."""

    name: str
    """The directory's path or the database's name."""
    engine: str
    """The kind of database; empty for a directory."""
    snapshot: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Backup:
    """A complete backup."""

    id: str
    occasion: str
    taken_s: int
    """The Unix time at which the programs were stopped."""
    parts: tuple[Part, ...]
    snapshot: str
    """The one that names the parts."""


def database_tags(name: str, engine: str) -> list[str]:
    """Return the tags of a dump."""
    return [f"database={quote(name)}", f"engine={engine}"]


def backup_tags(backup_id: str, occasion: str, snapshots: Sequence[str]) -> list[str]:
    """Return the tags of the snapshot that completes a backup."""
    return [f"backup={backup_id}", f"occasion={occasion}", *(f"part={snapshot}" for snapshot in snapshots)]


def backups_in(snapshots: Sequence[Snapshot]) -> list[Backup]:
    """Return the backups that have all their parts, oldest first."""
    backups = {}
    for snapshot in snapshots:
        wanted = _values(snapshot, "part")
        parts = [other for other in snapshots if other["id"].startswith(wanted)] if wanted else []
        if parts and len(parts) == len(wanted):
            backup = Backup(
                id=_value(snapshot, "backup"),
                occasion=_value(snapshot, "occasion"),
                taken_s=min(int(datetime.fromisoformat(part["time"]).timestamp()) for part in parts),
                parts=tuple(sorted(map(_part, parts), key=lambda part: (part.engine, part.name))),
                snapshot=snapshot["id"],
            )
            backups[backup.id] = backup
    return sorted(backups.values(), key=lambda backup: (backup.taken_s, backup.id))


def newest(backups: Sequence[Backup]) -> Backup | None:
    """Return the default for a restore, which is never a state that somebody has just wanted to get rid of."""
    usual = [backup for backup in backups if backup.occasion in (REGULAR, BEFORE_DEPLOYMENT)]
    return usual[-1] if usual else None


def expired(snapshots: Sequence[Snapshot], keep: int, latest_id: str) -> list[str]:
    """Return the snapshots that belong to none of the newest ``keep`` backups of any occasion.

    The backup ``latest_id`` stays even if a wrong clock makes it look old.
    """
    backups = backups_in(snapshots)
    kept = [backup for backup in backups if backup.id == latest_id]
    if not kept:
        return []
    for occasion in {backup.occasion for backup in backups}:
        kept += [backup for backup in backups if backup.occasion == occasion][-keep:]
    needed = {backup.snapshot for backup in kept} | {part.snapshot for backup in kept for part in backup.parts}
    return [snapshot["id"] for snapshot in snapshots if snapshot["id"] not in needed]


def _part(snapshot: Snapshot) -> Part:
    engine = _value(snapshot, "engine")
    name = _value(snapshot, "database") if engine else snapshot["paths"][0]
    return Part(name=name, engine=engine, snapshot=snapshot["id"])


def _values(snapshot: Snapshot, key: str) -> tuple[str, ...]:
    pairs = (tag.partition("=") for tag in snapshot.get("tags") or ())
    return tuple(unquote(value) for name, _, value in pairs if name == key)


def _value(snapshot: Snapshot, key: str) -> str:
    return next(iter(_values(snapshot, key)), "")
