"""Data sets: a data directory together with its tablespaces and its WAL directory, which may be on other disks.

The set in use is ``data``. A set that is being prepared or is kept has a label, and is ``data.LABEL``. Its tablespaces
and WAL are beside their usual locations, so sets are exchanged by renaming. No server may run during an exchange. The
file ``exchanging`` lets an interrupted one be completed.

The server's user chooses the *locations* of tablespaces and WAL: they come from its links, its queries and its backups.
Root changes a location, or anything beside it, only if that user owns it or could create it.
"""

from __future__ import annotations

import contextlib
import fcntl
import json
import os
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.resources.types.postgresql.server.data_directory import running_here, version_of
from clussvc.resources.types.postgresql.server.layout import EXCHANGING, ReplicaLayout
from clussvc.system.files import locked_directory, sync_directory
from clussvc.system.guarded import GuardedPath, UnsafePathError
from clussvc.system.process.run_as import owner_ids

MARK: Final = ".clussvc-"
REWINDING: Final = "rewinding"
"""While this file exists, the data are unusable: a rewind has not finished, or its result did not start."""
UNPROVEN: Final = "unproven"
"""Holds the inode number of rewound or restored data until a server has reached consistency on them."""


def directory_of(layout: ReplicaLayout, label: str) -> GuardedPath:
    """Return the data directory of a labelled set."""
    require_label(label)
    return layout.directory / f"data.{label}"


def require_label(label: str) -> None:
    """Raise ClusterError if a label could name another directory. Labels come from journals that the user can edit."""
    if "/" in label:
        raise ClusterError("bad-argument", f"{label[:100]!r} is not the label of a data set. Correct the journal")


def labels(layout: ReplicaLayout) -> list[str]:
    """Return the labels of the sets on this node."""
    return sorted(path.name.removeprefix("data.") for path in layout.directory.glob("data.*") if path.is_dir())


def beside(location: GuardedPath, label: str) -> GuardedPath:
    """Return where a labelled set keeps a tablespace or its WAL. The result is on the file system of ``location``."""
    real = location.resolve()
    if location.is_symlink() or real.is_mount():
        return location / f"{MARK}{label}"
    return location.with_name(f"{location.name}{MARK}{label}")


def make_directory(layout: ReplicaLayout, path: GuardedPath) -> GuardedPath:
    """Create a directory for the server's user, unless it exists. That user must not have chosen the path."""
    path.mkdir(mode=0o700, parents=True, exist_ok=True)
    if path.stat().st_uid != owner_ids(layout.user, "")[0]:
        path.give_to(layout.user)
    return path


def make_directories(layout: ReplicaLayout, path: GuardedPath) -> None:
    """Create a directory and its missing parents, all for the server's user."""
    for directory in reversed((path, *path.parents)):
        if not directory.exists():
            make_directory(layout, directory)


def make_wal_directory(layout: ReplicaLayout, given: str) -> GuardedPath:
    """Create the directory of the property WalFolder. One that has contents is left as it is."""
    path = GuardedPath(given)
    return path if contents(path, "", is_wal=True) else make_directory(layout, path)


def location_problem(user: str, location: GuardedPath) -> str:
    """Return why root may not use a tablespace or WAL location for the user, or an empty string."""
    try:
        location.require_controlled_by(user)
        if not location.exists():
            return ""
        is_own = location.stat().st_uid == owner_ids(user, "")[0]
        if location.is_dir() and (is_own or not contents(location, "", is_wal=True)):
            return ""
    except UnsafePathError:
        pass
    except OSError as error:
        return f"the tablespace or WAL directory {location} cannot be used: {error.strerror}"
    return (
        f"the tablespace or WAL directory {location} is no directory of {user} on this node. If the database is meant"
        f" to use it, create it for {user}. Otherwise drop the tablespace, or correct the link"
    )


def require_location(layout: ReplicaLayout, location: GuardedPath) -> None:
    """Raise ClusterError(``not-copied``) unless the server's user owns a location, or could create it."""
    if problem := location_problem(layout.user, location):
        raise ClusterError("not-copied", problem)


def make_location(layout: ReplicaLayout, location: GuardedPath, label: str) -> GuardedPath:
    """Create and return the directory in which a set keeps a tablespace or its WAL. The set in use has no label."""
    require_location(layout, location)
    directory = beside(location, label) if label else location
    make_directories(layout, directory)
    return make_directory(layout, directory)


def remove_location(layout: ReplicaLayout, location: GuardedPath) -> None:
    """Delete the directory of a tablespace or of the WAL, unless it is not the user's."""
    if not location_problem(layout.user, location):
        location.remove_tree()


def links_in(data: GuardedPath) -> dict[GuardedPath, GuardedPath]:
    """Return the links to the tablespaces and to the WAL directory, with their targets."""
    links = (each for each in (*data.glob("pg_tblspc/*"), data / "pg_wal") if each.is_symlink())
    return {each: GuardedPath(os.path.normpath(each.parent / each.readlink())) for each in links}


def checked_links(layout: ReplicaLayout, data: GuardedPath) -> dict[GuardedPath, GuardedPath]:
    """Like ``links_in``, but raise ClusterError for an existing target that is not the user's."""
    links = links_in(data)
    for target in links.values():
        if target.exists():
            require_location(layout, target)
    return links


def contents(location: GuardedPath, version: str, *, is_wal: bool) -> list[GuardedPath]:
    """Return the entries that a database of this major version has in a tablespace or WAL location."""
    found = (each for each in location.glob("*") if is_wal or each.name.startswith(f"PG_{version}_"))
    return [each for each in found if each.name != "lost+found" and not each.name.startswith(MARK)]


def kept_inside(layout: ReplicaLayout) -> list[GuardedPath]:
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
    checked_links(layout, layout.data)
    if use:
        new = directory_of(layout, use)
        if not version_of(new):
            raise ClusterError("no-data", f"{new} holds no database")
        for link, target in checked_links(layout, new).items():
            if _home(target) != target:
                require_location(layout, _home(target))
                require_free(layout, _home(target), version_of(new), is_wal=link.name == "pg_wal")
    layout.write(EXCHANGING, json.dumps({"use": use, "keep_as": keep_as}), durable=True)
    finish_exchange(layout)


def require_movable(layout: ReplicaLayout) -> None:
    """Raise ClusterError if the data directory cannot be renamed."""
    if layout.data.is_mount():
        raise ClusterError("not-copied", obstacle(layout))


def obstacle(layout: ReplicaLayout) -> str:
    """Return why new data could not take the place of the data directory on its disk, or an empty string."""
    kind = "a symbolic link" if layout.data.is_symlink() else "a mount point" if layout.data.is_mount() else ""
    remedy = f"Mount its disk at {layout.directory} instead, or make that directory the link"
    return kind and f"{layout.data} is {kind}, so it cannot be replaced. {remedy}"


def require_free(layout: ReplicaLayout, location: GuardedPath, version: str, *, is_wal: bool) -> None:
    """Raise ClusterError if a location has files that do not belong to the present data."""
    ours = location in links_in(layout.data).values() and (is_wal or version == version_of(layout.data))
    if not ours and contents(location, version, is_wal=is_wal):
        kind = "WAL" if is_wal else "tablespace"
        user = next((each for each in running_here() if _links_to(each, location)), None)
        remedy = (
            f"The running server in {user} uses it, so both cannot be on this machine"
            if user
            else "Unless another database needs its contents, move them away on this node"
        )
        raise ClusterError("not-copied", f"the {kind} directory {location} is not empty. {remedy}")


def _links_to(data: GuardedPath, location: GuardedPath) -> bool:
    with contextlib.suppress(OSError):
        return location in links_in(data).values()
    return False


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
        for mark in (REWINDING, UNPROVEN):
            (layout.directory / mark).unlink(missing_ok=True)
        sync_directory(layout.directory)
        journal.unlink()
        sync_directory(layout.directory)


def mark_unproven(layout: ReplicaLayout) -> None:
    """Record that the present data must be replaced if their first start fails."""
    layout.write(UNPROVEN, str(layout.data.stat().st_ino), durable=True)


def remove(layout: ReplicaLayout, label: str) -> None:
    """Delete a labelled set. Tablespaces and WAL are deleted only from locations that carry the label."""
    data = directory_of(layout, label)
    for target in links_in(data).values():
        if target.name.endswith(f"{MARK}{label}"):
            remove_location(layout, target)
    data.remove_tree()


def _home(location: GuardedPath) -> GuardedPath:
    return location.parent / location.name.partition(MARK)[0]


def _relocate(layout: ReplicaLayout, data: GuardedPath, label: str) -> None:
    for link, source in links_in(data).items():
        target = beside(_home(source), label) if label else _home(source)
        if target == source or (label and not source.exists()):
            continue
        require_location(layout, source)
        target = make_location(layout, _home(source), label)
        for entry in contents(source, version_of(data), is_wal=link.name == "pg_wal"):
            entry.rename(target / entry.name)
        sync_directory(target)
        temporary = data / f"{MARK}link"
        temporary.unlink(missing_ok=True)
        temporary.symlink_to(target, user=layout.user)
        temporary.replace(link)
        sync_directory(link.parent)
        if source != _home(source):
            with contextlib.suppress(OSError):
                source.rmdir()
