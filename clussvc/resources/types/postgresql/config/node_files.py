"""The files in a data directory that belong to the node: configuration, certificates and logs.

pg_rewind and a new base backup would replace them with the primary's. They are saved before, and put back before the
next start. The saved files apply only to a database with the same system identifier.
"""

from __future__ import annotations

import stat
from collections.abc import Callable
from typing import IO, Final

from clussvc.resources.types.postgresql.server.conf_files import AUTO_CONF
from clussvc.resources.types.postgresql.server.data_directory import system_identifier
from clussvc.resources.types.postgresql.server.layout import ReplicaLayout
from clussvc.resources.types.postgresql.server.user_access import copy_file
from clussvc.system.files import sync_directory
from clussvc.system.guarded import GuardedPath

PATTERNS: Final = ("*.conf", "*.d", "*.crt", "*.key", "*.pem", "*.crl")
LOG_DIRECTORIES: Final = ("log", "pg_log")


def save_node_files(layout: ReplicaLayout) -> None:
    """Save the files of a stopped server, unless an interrupted rewind has saved them already."""
    saved, partial = _saved(layout), layout.directory / "node-files.partial"
    if saved.exists() or not layout.has_data or not system_identifier(layout.data):
        return
    partial.remove_tree(ignore_errors=True)
    partial.mkdir(mode=0o700)
    for path in (each for pattern in PATTERNS for each in layout.data.glob(pattern) if each.name != AUTO_CONF):
        _copy(path, partial / path.name, layout.user, lambda file: file.open_chosen(layout.user))
    partial.rename(saved)
    sync_directory(layout.directory)
    for path in (layout.data / name for name in LOG_DIRECTORIES):
        if path.exists() and path.lstat().st_dev == saved.stat().st_dev:
            path.rename(saved / path.name)


def restore_node_files(layout: ReplicaLayout) -> None:
    """Put saved files back into the data directory."""
    saved = _saved(layout)
    if not saved.exists():
        return
    for path in list(saved.iterdir()):
        target = layout.data / path.name
        target.remove_tree()
        if path.name in LOG_DIRECTORIES:
            path.rename(target)
        else:
            _copy(path, target, layout.user, lambda file: file.open("rb"))
    done = layout.directory / "node-files.partial"
    done.remove_tree(ignore_errors=True)
    saved.rename(done).remove_tree()


def _saved(layout: ReplicaLayout) -> GuardedPath:
    return layout.directory / f"node-files.{system_identifier(layout.data)}"


def _copy(source: GuardedPath, target: GuardedPath, user: str, reader: Callable[[GuardedPath], IO[bytes]]) -> None:
    """Copy a file, a link or a directory. Only files keep their owner: the server accepts a key that is root's."""
    entries = [(source, source.lstat())]
    if stat.S_ISDIR(entries[0][1].st_mode):
        entries += source.descendants()
    for path, status in entries:
        copy = target / path.relative_to(source)
        if stat.S_ISLNK(status.st_mode):
            copy.symlink_to(path.readlink(), user=user)
        elif stat.S_ISDIR(status.st_mode):
            copy.mkdir(mode=status.st_mode & 0o777)
            copy.give_to(user)
        elif stat.S_ISREG(status.st_mode):
            with reader(path) as file:
                copy_file(file, copy, copy.with_name(f".{copy.name}.new"))
