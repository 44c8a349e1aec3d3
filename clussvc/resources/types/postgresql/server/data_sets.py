"""Data sets: a data directory together with its tablespaces and its WAL directory, which may be on other disks.

The set in use is ``data``. A set that is being prepared or is kept has a label, and is ``data.LABEL``. Its tablespaces
and WAL are beside their usual locations, so sets are exchanged by renaming. No server may run during an exchange. The
file ``exchanging`` lets an interrupted one be completed.
"""

from __future__ import annotations

import contextlib
import fcntl
import json
import os
import shutil
from pathlib import Path
from typing import Final

from clussvc.linux.files import locked_directory, sync_directory
from clussvc.model.errors import ClusterError
from clussvc.resources.types.postgresql.server.data_directory import running_here, version_of
from clussvc.resources.types.postgresql.server.layout import EXCHANGING, ReplicaLayout

MARK: Final = ".clussvc-"


def directory_of(layout: ReplicaLayout, label: str) -> Path:
    """Return the data directory of a labelled set."""
    return layout.directory / f"data.{label}"


def labels(layout: ReplicaLayout) -> list[str]:
    """Return the labels of the sets on this node."""
    return sorted(path.name.removeprefix("data.") for path in layout.directory.glob("data.*") if path.is_dir())


def beside(location: Path, label: str) -> Path:
    """Return where a labelled set keeps a tablespace or its WAL. The result is on the file system of ``location``."""
    real = location.resolve()
    if location.is_symlink() or os.path.ismount(real):
        return location / f"{MARK}{label}"
    return location.with_name(f"{location.name}{MARK}{label}")


def make_directory(layout: ReplicaLayout, path: Path) -> Path:
    """Create a directory for the server's user, unless it exists."""
    path.mkdir(mode=0o700, parents=True, exist_ok=True)
    shutil.chown(path, layout.user)
    return path


def links_in(data: Path) -> dict[Path, Path]:
    """Return the links to the tablespaces and to the WAL directory, with their targets."""
    links = (each for each in (*data.glob("pg_tblspc/*"), data / "pg_wal") if each.is_symlink())
    return {each: Path(os.path.normpath(each.parent / each.readlink())) for each in links}


def contents(location: Path, version: str, *, is_wal: bool) -> list[Path]:
    """Return the entries that a database of this major version has in a tablespace or WAL location."""
    found = location.glob("*" if is_wal else f"PG_{version}_*")
    return [each for each in found if each.name != "lost+found" and not each.name.startswith(MARK)]


def kept_inside(layout: ReplicaLayout) -> list[Path]:
    """Return the parts of labelled sets that lie inside the tablespace and WAL locations in use."""
    return [each for location in links_in(layout.data).values() for each in location.glob(f"{MARK}*")]


def exchange(layout: ReplicaLayout, *, use: str, keep_as: str) -> None:
    """Keep the present data under the label ``keep_as``, and put the set ``use`` in their place.

    If ``use`` is empty, the node is left without data. Raises ClusterError before it changes anything.
    """
    finish_exchange(layout)
    require_movable(layout)
    if directory_of(layout, keep_as).exists():
        raise ClusterError("data-exists", f"{directory_of(layout, keep_as)} exists already. Move it away")
    if use:
        new = directory_of(layout, use)
        if not version_of(new):
            raise ClusterError("no-data", f"{new} holds no database")
        for link, target in links_in(new).items():
            if _home(target) != target:
                require_free(layout, _home(target), version_of(new), is_wal=link.name == "pg_wal")
    layout.write(EXCHANGING, json.dumps({"use": use, "keep_as": keep_as}), durable=True)
    finish_exchange(layout)


def require_movable(layout: ReplicaLayout) -> None:
    """Raise ClusterError if the data directory cannot be renamed."""
    if os.path.ismount(layout.data):
        raise ClusterError("not-copied", obstacle(layout))


def obstacle(layout: ReplicaLayout) -> str:
    """Return why new data could not take the place of the data directory on its disk, or an empty string."""
    kind = "a symbolic link" if layout.data.is_symlink() else "a mount point" if os.path.ismount(layout.data) else ""
    return kind and f"{layout.data} is {kind}, so it cannot be replaced. Mount its disk at {layout.directory} instead"


def require_free(layout: ReplicaLayout, location: Path, version: str, *, is_wal: bool) -> None:
    """Raise ClusterError if a location has files that do not belong to the present data."""
    ours = location in links_in(layout.data).values() and (is_wal or version == version_of(layout.data))
    if not ours and contents(location, version, is_wal=is_wal):
        kind = "WAL" if is_wal else "tablespace"
        user = next((each for each in running_here() if location in links_in(each).values()), None)
        remedy = (
            f"The running server in {user} uses it, so both cannot be on this machine"
            if user
            else "Unless another database needs its contents, move them away on this node"
        )
        raise ClusterError("not-copied", f"the {kind} directory {location} is not empty. {remedy}")


def finish_exchange(layout: ReplicaLayout) -> None:
    """Complete an exchange, if one has begun. Every step can be repeated."""
    journal = layout.directory / EXCHANGING
    with locked_directory(layout.directory, fcntl.LOCK_EX):
        if not journal.exists():
            return
        plan = json.loads(journal.read_text())
        new, kept = directory_of(layout, plan["use"]), directory_of(layout, plan["keep_as"])
        if not plan["use"] or new.exists():
            layout.clear_standby_mark()
            if layout.data.exists():
                layout.data.rename(kept)
                sync_directory(layout.directory)
            _relocate(layout, kept, plan["keep_as"])
            if plan["use"]:
                _relocate(layout, new, "")
                new.rename(layout.data)
        (layout.directory / "rewinding").unlink(missing_ok=True)
        sync_directory(layout.directory)
        journal.unlink()
        sync_directory(layout.directory)


def remove(layout: ReplicaLayout, label: str) -> None:
    """Delete a labelled set. Tablespaces and WAL are deleted only from locations that carry the label."""
    data = directory_of(layout, label)
    for target in links_in(data).values():
        if target.name.endswith(f"{MARK}{label}") and target.exists():
            shutil.rmtree(target)
    if data.is_symlink():
        data.unlink()
    elif data.exists():
        shutil.rmtree(data)


def _home(location: Path) -> Path:
    return location.parent / location.name.partition(MARK)[0]


def _relocate(layout: ReplicaLayout, data: Path, label: str) -> None:
    for link, source in links_in(data).items():
        target = beside(_home(source), label) if label else _home(source)
        if target == source:
            continue
        make_directory(layout, target)
        for entry in contents(source, version_of(data), is_wal=link.name == "pg_wal"):
            entry.rename(target / entry.name)
        sync_directory(target)
        temporary = data / f"{MARK}link"
        temporary.unlink(missing_ok=True)
        temporary.symlink_to(target)
        os.lchown(temporary, target.stat().st_uid, -1)
        temporary.replace(link)
        sync_directory(link.parent)
        if source != _home(source):
            with contextlib.suppress(OSError):
                source.rmdir()
