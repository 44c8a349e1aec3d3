"""Origin of a replica's data directory, which decides whether the cluster may rewind or replace it.

The file ``origin`` beside the directory holds the origin and a random token. The token is also stored in the directory,
in ``pg_stat_tmp``, whose contents backup tools leave out. A restore into the same directory is therefore detected by
the missing token, and in any case by a ``backup_label`` or ``recovery.signal`` that the cluster did not write.

The file ``resource`` names the resource that the origin is valid for. Another resource *inherits* the data: they count
as foreign until they have been compared with its primary.
"""

from __future__ import annotations

import hashlib
import json
import secrets
from enum import Enum
from typing import Any, Final

from clussvc.plugin.types.base import Resource
from clussvc.resources.types.postgresql.server import data_directory
from clussvc.resources.types.postgresql.server.conf_files import AUTO_CONF, STOP_TARGETS, read_settings
from clussvc.resources.types.postgresql.server.data_sets import REWINDING
from clussvc.resources.types.postgresql.server.layout import STANDBY_MARK, ReplicaLayout
from clussvc.system.guarded import GuardedPath

RECORD: Final = "origin"
RESOURCE: Final = "resource"
MADE_MARK: Final = "made"
"""Only read: it holds the inode number of data that the cluster created before there was a record."""
TOKEN: Final = "pg_stat_tmp/clussvc.origin"  # noqa: S105 -- a file name
CODE_LENGTH: Final = 8


class Origin(Enum):
    """The origin of a data directory."""

    MADE = "made"
    """The cluster created it, and may rewind or replace it."""
    ADOPTED = "adopted"
    """The cluster promoted it or found it to be an earlier state of the primary. It is kept if it is replaced."""
    FOREIGN = "foreign"
    """Installed outside the cluster. It must be compared with the primary before it may replicate from it."""
    RESTORE = "restore"
    """A backup that is being restored. It keeps its recovery target and never replicates from a primary."""

    @property
    def is_own(self) -> bool:
        """Whether the data belong to the cluster's history."""
        return self in (Origin.MADE, Origin.ADOPTED)


def origin_of(layout: ReplicaLayout) -> Origin:
    """Return the origin of the present data, without changing anything."""
    recorded = _recorded(layout)
    if recorded is Origin.RESTORE and not (layout.data / "standby.signal").exists():
        return Origin.FOREIGN if layout.names_data(STANDBY_MARK) else Origin.ADOPTED  # It has been promoted since.
    if recorded is not None:
        return recorded
    if (layout.data / "recovery.signal").exists():
        return Origin.RESTORE
    earlier = _without_record(layout)
    if earlier is not None:
        return earlier
    settings = read_settings(layout.data / "postgresql.conf", layout.data / AUTO_CONF, user=layout.user)
    targeted = any(map(settings.get, STOP_TARGETS)) or settings.get("recovery_target_timeline", "latest") != "latest"
    return Origin.RESTORE if targeted and (layout.data / "standby.signal").exists() else Origin.FOREIGN


def settle_origin(layout: ReplicaLayout) -> Origin:
    """Determine the origin and record it, before a server changes the files by which it is recognised."""
    origin, recorded = origin_of(layout), _recorded(layout)
    if origin is not recorded:
        if recorded is None and not origin.is_own:
            layout.clear_standby_mark()
        if origin is Origin.RESTORE:
            (layout.directory / REWINDING).unlink(missing_ok=True)
        record_origin(layout, origin)
    return origin


def record_origin(
    layout: ReplicaLayout, origin: Origin, data: GuardedPath | None = None, *, inherited: Origin | None = None
) -> None:
    """Record the origin of the data, or of the directory ``data`` that is about to replace them."""
    token = _read(layout.data / TOKEN) if data is None and _recorded(layout) is not None else ""
    data = data or layout.data
    if not token:
        token = secrets.token_hex(16)
        if not (data / TOKEN).parent.exists():
            (data / TOKEN).parent.mkdir(mode=0o700)
            (data / TOKEN).parent.give_to(layout.user)
        layout.write(str((data / TOKEN).relative_to(layout.directory)), token, durable=True)
    inode = data.stat().st_ino
    record = {"origin": origin.value, "token": token, "inode": inode, "label": _label(data)}
    if inherited is not None:
        record["inherited"] = inherited.value
    layout.write(RECORD, json.dumps(record), durable=True)
    (layout.directory / MADE_MARK).unlink(missing_ok=True)


def inherit(layout: ReplicaLayout) -> None:
    """Record that the cluster's own data may be from another history than the present primary's."""
    origin = origin_of(layout)
    if origin.is_own:
        record_origin(layout, Origin.FOREIGN, inherited=origin)


def inherited_origin(layout: ReplicaLayout) -> Origin | None:
    """Return the origin that inherited data had before, or None for any other data."""
    record = _record(layout)
    return Origin(record["inherited"]) if "inherited" in record else None


def may_delete(layout: ReplicaLayout) -> bool:
    """Return whether the directory has nothing but a copy of the database that the cluster made."""
    return data_directory.is_empty(layout.data) or origin_of(layout) is Origin.MADE


def may_set_aside(layout: ReplicaLayout) -> bool:
    """Return whether the directory may be kept under a label and replaced, without an administrator's command."""
    was_managed = inherited_origin(layout) is not None or (layout.directory / REWINDING).exists()
    return was_managed or origin_of(layout).is_own


def discard_code(layout: ReplicaLayout, what: str = "data") -> str:
    """Return the value of the property Discard that allows ``what`` ("data" or "unlogged") to be discarded.

    The value is valid only for the current data directory, and is empty if its origin has not been recorded.
    """
    if _recorded(layout) is None:
        return ""
    return hashlib.sha256(f"{what} {_read(layout.data / TOKEN)}".encode()).hexdigest()[:CODE_LENGTH]


def is_discarded(resource: Resource, layout: ReplicaLayout, what: str = "data") -> bool:
    """Return whether the property Discard allows ``what`` to be discarded."""
    code = discard_code(layout, what)
    return bool(code) and code == str(resource.properties.latest("Discard") or "").strip()


def unlogged_tables(data: GuardedPath) -> int:
    """Count the unlogged tables, with their TOAST tables, that have pages. A start as a standby empties them."""
    forks = [*data.glob("base/*/*_init"), *data.glob("pg_tblspc/*/*/*/*_init")]
    tables = [fork.with_name(fork.name.removesuffix("_init")) for fork in forks if not fork.stat().st_size]
    return sum(1 for table in tables if table.exists() and table.stat().st_size)


def _recorded(layout: ReplicaLayout) -> Origin | None:
    """Return the recorded origin, if the record is about the present data."""
    try:
        return Origin(_record(layout).get("origin"))
    except ValueError:
        return None


def _record(layout: ReplicaLayout) -> dict[str, Any]:
    """Return the record; empty unless it is about the present data."""
    try:
        record = json.loads(_read(layout.directory / RECORD))
        same = (record["token"], record["inode"]) == (_read(layout.data / TOKEN), layout.data.stat().st_ino)
        restored = _label(layout.data) not in ("", record["label"]) or (layout.data / "recovery.signal").exists()
        return dict(record) if same and not restored else {}
    except ValueError, KeyError, FileNotFoundError:
        return {}


def _without_record(layout: ReplicaLayout) -> Origin | None:
    """Return the origin of data that the cluster managed without a record. A primary is known by primary_conninfo."""
    if (layout.directory / RECORD).exists():
        return None
    if _label(layout.data) and not (layout.directory / REWINDING).exists():
        return None
    if layout.names_data(MADE_MARK):
        return Origin.MADE
    connection = read_settings(layout.data / AUTO_CONF, user=layout.user).get("primary_conninfo", "")
    managed = (layout.directory / "settings.conf").exists() and str(layout.directory / "password") in connection
    return Origin.ADOPTED if managed or layout.names_data(STANDBY_MARK) else None


def _label(data: GuardedPath) -> str:
    text = _read(data / "backup_label")
    return hashlib.sha256(text.encode()).hexdigest() if text else ""


def _read(path: GuardedPath) -> str:
    try:
        return path.read_text(errors="replace")
    except FileNotFoundError, NotADirectoryError:
        return ""
