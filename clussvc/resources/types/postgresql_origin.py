"""Where the data directory of a replica came from, which decides what the cluster may do with it.

The file ``origin`` beside the directory holds the answer and a random token. The token is also in the directory, in
``pg_stat_tmp``, whose contents backup tools leave out. So a restore into the same directory is noticed by the missing
token, and in any case by a ``backup_label`` or ``recovery.signal`` that the cluster did not write.
"""

from __future__ import annotations

import hashlib
import json
import secrets
import shutil
from enum import Enum
from pathlib import Path
from typing import Final

from clussvc.resources.types import postgresql_data
from clussvc.resources.types.postgresql_conf import AUTO_CONF, STOP_TARGETS, read_settings
from clussvc.resources.types.postgresql_home import Home

RECORD: Final = "origin"
TOKEN: Final = "pg_stat_tmp/clussvc.origin"  # noqa: S105 -- a file name
CODE_LENGTH: Final = 8


class Origin(Enum):
    """The origin of a data directory."""

    MADE = "made"
    """The cluster created it, and may rewind or replace it."""
    ADOPTED = "adopted"
    """The cluster promoted it or found it to be an earlier state of the primary. It may only be rewound."""
    FOREIGN = "foreign"
    """Somebody else put it there. It is not connected to the primary before it has been compared with it."""
    RESTORE = "restore"
    """A backup that is being restored. It keeps its recovery target and never follows a primary."""

    @property
    def is_own(self) -> bool:
        """Whether the data belong to the cluster's history."""
        return self in (Origin.MADE, Origin.ADOPTED)


def origin_of(home: Home) -> Origin:
    """The origin of the present data. This changes nothing."""
    recorded = _recorded(home)
    if recorded is Origin.RESTORE and not (home.data / "standby.signal").exists():
        return Origin.FOREIGN if home.names_data("follows") else Origin.ADOPTED  # It has been promoted since.
    if recorded is not None:
        return recorded
    if (home.data / "recovery.signal").exists():
        return Origin.RESTORE
    earlier = _of_earlier_release(home)
    if earlier is not None:
        return earlier
    settings = read_settings(home.data / "postgresql.conf", home.data / AUTO_CONF)
    targeted = any(map(settings.get, STOP_TARGETS)) or settings.get("recovery_target_timeline", "latest") != "latest"
    return Origin.RESTORE if targeted and (home.data / "standby.signal").exists() else Origin.FOREIGN


def settle_origin(home: Home) -> Origin:
    """Determine the origin and record it, before a server changes the files by which it is recognised."""
    origin, recorded = origin_of(home), _recorded(home)
    if origin is not recorded:
        if recorded is None and not origin.is_own:
            home.cease_to_follow()
        if origin is Origin.RESTORE:
            (home.folder / "rewinding").unlink(missing_ok=True)
        record_origin(home, origin)
    return origin


def record_origin(home: Home, origin: Origin, data: Path | None = None) -> None:
    """Record the origin of the data, or of the directory ``data`` that is about to replace them."""
    token = _read(home.data / TOKEN) if data is None and _recorded(home) is not None else ""
    data = data or home.data
    if not token:
        token = secrets.token_hex(16)
        if not (data / TOKEN).parent.exists():
            (data / TOKEN).parent.mkdir(mode=0o700)
            shutil.chown((data / TOKEN).parent, home.user)
        home.write(str((data / TOKEN).relative_to(home.folder)), token, durable=True)
    inode = data.stat().st_ino
    record = {"origin": origin.value, "token": token, "inode": inode, "label": _label(data)}
    home.write(RECORD, json.dumps(record), durable=True)
    if origin is Origin.MADE:
        home.write("made", str(inode), durable=True)  # Release 0.2.0 reads this file.
    else:
        (home.folder / "made").unlink(missing_ok=True)


def may_replace(home: Home) -> bool:
    """Whether the directory may be replaced by a base backup without a command."""
    return postgresql_data.is_empty(home.data) or origin_of(home) is Origin.MADE


def discard_code(home: Home, what: str = "data") -> str:
    """The value of the property Discard that gives up ``what`` in this directory, and in no later one.

    It is empty for a directory whose origin has not been recorded.
    """
    if _recorded(home) is None:
        return ""
    return hashlib.sha256(f"{what} {_read(home.data / TOKEN)}".encode()).hexdigest()[:CODE_LENGTH]


def unlogged_tables(data: Path) -> int:
    """The number of unlogged tables, with their TOAST tables, that have pages. A start as a standby empties them."""
    forks = [*data.glob("base/*/*_init"), *data.glob("pg_tblspc/*/*/*/*_init")]
    tables = [fork.with_name(fork.name.removesuffix("_init")) for fork in forks if not fork.stat().st_size]
    return sum(1 for table in tables if table.exists() and table.stat().st_size)


def _recorded(home: Home) -> Origin | None:
    """The recorded origin, if the record is about the present data."""
    try:
        record = json.loads(_read(home.folder / RECORD))
        same = (record["token"], record["inode"]) == (_read(home.data / TOKEN), home.data.stat().st_ino)
        restored = _label(home.data) not in ("", record["label"]) or (home.data / "recovery.signal").exists()
        return Origin(record["origin"]) if same and not restored else None
    except (ValueError, KeyError, FileNotFoundError):
        return None


def _of_earlier_release(home: Home) -> Origin | None:
    """The origin of data that release 0.2.0 managed. It left no mark on a primary but its connection string."""
    if (home.folder / RECORD).exists():
        return None
    if _label(home.data) and not (home.folder / "rewinding").exists():
        return None
    if home.names_data("made"):
        return Origin.MADE
    connection = read_settings(home.data / AUTO_CONF).get("primary_conninfo", "")
    managed = (home.folder / "settings.conf").exists() and str(home.folder / "password") in connection
    return Origin.ADOPTED if managed or home.names_data("follows") else None


def _label(data: Path) -> str:
    text = _read(data / "backup_label")
    return hashlib.sha256(text.encode()).hexdigest() if text else ""


def _read(path: Path) -> str:
    try:
        return path.read_text(errors="replace")
    except (FileNotFoundError, NotADirectoryError):
        return ""
