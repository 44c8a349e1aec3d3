"""Keeps the rows of unlogged tables through a clean restart of the primary on the same node.

Every server starts as a standby. PostgreSQL then deletes the files of each relation that has an init fork, and at the
promotion it copies that fork to make an empty relation. After a clean shutdown the files therefore get a second name,
as hard links. If this node is promoted before it has replayed anything, they get their own names back, and their init
forks are hidden until the promotion has finished. No session ever sees an empty table in between.

The file ``unlogged`` in the replica's directory names the shutdown checkpoint. It exists whenever there are such links
or hidden forks. Their names begin with ``pgsql_tmp``, which backups, pg_rewind and pg_checksums skip.
"""

from __future__ import annotations

import contextlib
import os
import re
import threading
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.resources.replicas import WalPosition
from clussvc.plugin.types.base import Resource
from clussvc.resources.types.postgresql.server.connection import NO_LIMIT_MS
from clussvc.resources.types.postgresql.server.layout import ReplicaLayout
from clussvc.resources.types.postgresql.server.replay import Replay
from clussvc.resources.types.postgresql.server.shutdown import is_shut_down, shutdown_checkpoint
from clussvc.resources.types.postgresql.server.timelines import newest_timeline, parse_history, read_history
from clussvc.system.files import sync_directory
from clussvc.system.guarded import GuardedPath

RECORD: Final = "unlogged"
KEPT: Final = "pgsql_tmp.kept."
HIDDEN: Final = "pgsql_tmp.hidden."
CHECKPOINT_BYTES_MAX: Final = 200
"""Room for a checkpoint record across a page boundary. The records of a promotion and a change do not fit as well."""
_RESET_FORK: Final = re.compile(r"(\d+)(_fsm|_vm)?(\.\d+)?")
_DATABASES: Final = "select oid, datname from pg_database where datallowconn and datconnlimit <> -2"
_GIST_INDEXES: Final = """
select pg_class.oid::regclass from pg_class join pg_am on pg_am.oid = relam
where relpersistence = 'u' and relkind = 'i' and amname = 'gist'
"""
_locks: Final[dict[GuardedPath, threading.Lock]] = {}
"""For each replica. They keep its worker from removing files that are being kept or restored."""


def database_directories(data: GuardedPath) -> list[GuardedPath]:
    """Return the directory of each database in each tablespace."""
    return [*data.glob("base/[0-9]*"), *data.glob("pg_tblspc/*/PG_*/[0-9]*")]


def databases_in(layout: ReplicaLayout, directories: Iterable[GuardedPath]) -> dict[str, str]:
    """Return the names of the databases that have these directories and accept connections, by their OID."""
    oids = {directory.name for directory in directories}
    with layout.connect() as session:
        return {oid: name for oid, name in session.query(_DATABASES) if oid in oids}


def before_start(layout: ReplicaLayout) -> None:
    """Keep the files of a primary that was shut down cleanly, or remove those that can no longer be restored."""
    with _lock_of(layout):
        was_promoted = not (layout.data / "standby.signal").exists()
        if layout.read(RECORD):
            _reveal_init_forks(layout)
            if was_promoted or _kept_at(layout) is None:
                _discard(layout)
        checkpoint = shutdown_checkpoint(layout.data)
        if checkpoint is not None and is_shut_down(layout.data):
            _keep(layout, checkpoint)


def discard_outdated(layout: ReplicaLayout) -> None:
    """Free the space of the kept files once the standby follows another primary."""
    with _lock_of(layout):
        if layout.read(RECORD) and _kept_at(layout) is None:
            _discard(layout)


@contextlib.contextmanager
def restoring(resource: Resource, layout: ReplicaLayout) -> Iterator[None]:
    """Let the promotion in the block keep the rows. After an error, the caller must kill the server."""
    checkpoint = _kept_at(layout) if layout.read(RECORD) else None
    is_unchanged = checkpoint is not None and _is_idle_at(layout, checkpoint)
    with ending_recovery(layout, may_restore=is_unchanged) as directories:
        yield
    if checkpoint is not None and directories:
        _require_fork_at(layout, checkpoint)
        # The rebuild has its own thread, so that the start reports progress and can be aborted meanwhile.
        threads = ThreadPoolExecutor(1, "unlogged indexes")
        rebuild = threads.submit(_rebuild_gist_indexes, layout, directories)
        threads.shutdown(wait=False)
        resource.wait_until(rebuild.done, limit_ms=NO_LIMIT_MS, every_ms=10)
        rebuild.result()
        resource.log_information("the rows of the unlogged tables were kept through the restart")


@contextlib.contextmanager
def ending_recovery(layout: ReplicaLayout, *, may_restore: bool = True) -> Iterator[set[GuardedPath]]:
    """Put the kept files in place for a recovery that ends in the block. Provide their directories.

    Their GiST indexes are usable only after the next ``restoring``.
    """
    if not layout.read(RECORD):
        yield set()
        return
    with _lock_of(layout):
        _reveal_init_forks(layout)
        yield _restore(layout) if may_restore and _kept_at(layout) else set()
        _discard(layout)


def _lock_of(layout: ReplicaLayout) -> threading.Lock:
    return _locks.setdefault(layout.directory, threading.Lock())


def _keep(layout: ReplicaLayout, checkpoint: WalPosition) -> None:
    files = [file for directory in database_directories(layout.data) for file in _unlogged_files(directory)]
    if not files:
        return
    _discard(layout)  # Data that were set aside and put back may have older links.
    layout.write(RECORD, _text(checkpoint), durable=True)
    for file in files:
        _link(file, file.with_name(KEPT + file.name))
    _sync_parents(files)


def _kept_at(layout: ReplicaLayout) -> WalPosition | None:
    """Return the recorded checkpoint if it is still the latest, and no later timeline is known."""
    checkpoint = shutdown_checkpoint(layout.data)
    if checkpoint is None or layout.read(RECORD) != _text(checkpoint):
        return None
    return checkpoint if newest_timeline(layout.data) <= checkpoint.timeline else None


def _is_idle_at(layout: ReplicaLayout, checkpoint: WalPosition) -> bool:
    replay = Replay(layout)
    with layout.connect() as session:
        replay.poll(session)
    return replay.lineage.end.offset - checkpoint.offset <= CHECKPOINT_BYTES_MAX


def _restore(layout: ReplicaLayout) -> set[GuardedPath]:
    """Hide the init forks of the kept files, and give those their names back. Return their directories."""
    kept = _files_with_prefix(layout, KEPT)
    for file in kept:
        name = file.name.removeprefix(KEPT)
        if name.isdecimal():
            file.with_name(f"{name}_init").rename(file.with_name(f"{HIDDEN}{name}_init"))
        _link(file, file.with_name(name))
    return _sync_parents(kept)


def _require_fork_at(layout: ReplicaLayout, checkpoint: WalPosition) -> None:
    """Check that the promotion has not found more WAL, for example in an archive. The rows would not match it."""
    ancestors = parse_history(read_history(layout.data, newest_timeline(layout.data)))
    if max(ancestors.values(), default=0) - checkpoint.offset > CHECKPOINT_BYTES_MAX:
        raise ClusterError(
            "data-outdated",
            f"the unlogged tables in {layout.data} are older than the WAL that the promotion has replayed. The next"
            " start empties them",
        )


def _rebuild_gist_indexes(layout: ReplicaLayout, directories: Iterable[GuardedPath]) -> None:
    """Rebuild unlogged GiST indexes. Their pages are stamped by a counter that every recovery resets."""
    for database in databases_in(layout, directories).values():
        with layout.connect(NO_LIMIT_MS / 1000, database=database) as session:
            for (index,) in session.query(_GIST_INDEXES):
                session.query(f"reindex index {index}")


def _unlogged_files(directory: GuardedPath) -> list[GuardedPath]:
    """Return the files that a recovery would delete."""
    relations = {fork.name.removesuffix("_init") for fork in directory.glob("[0-9]*_init")}
    if not relations:
        return []
    forks = (_RESET_FORK.fullmatch(file.name) for file in directory.iterdir())
    return [directory / fork[0] for fork in forks if fork and fork[1] in relations]


def _reveal_init_forks(layout: ReplicaLayout) -> None:
    hidden = _files_with_prefix(layout, HIDDEN)
    for file in hidden:
        file.rename(file.with_name(file.name.removeprefix(HIDDEN)))
    _sync_parents(hidden)


def _discard(layout: ReplicaLayout) -> None:
    _reveal_init_forks(layout)
    kept = _files_with_prefix(layout, KEPT)
    for file in kept:
        file.unlink(missing_ok=True)
    _sync_parents(kept)
    (layout.directory / RECORD).unlink(missing_ok=True)
    sync_directory(layout.directory)


def _files_with_prefix(layout: ReplicaLayout, prefix: str) -> list[GuardedPath]:
    return [file for directory in database_directories(layout.data) for file in directory.glob(f"{prefix}*")]


def _link(file: GuardedPath, link: GuardedPath) -> None:
    """Give a file another name in its own directory."""
    link.unlink(missing_ok=True)
    with file.in_parent() as (directory, name):
        # unguarded: both names are in an open directory, and no link is followed
        os.link(name, link.name, src_dir_fd=directory, dst_dir_fd=directory, follow_symlinks=False)


def _sync_parents(files: Iterable[GuardedPath]) -> set[GuardedPath]:
    directories = {file.parent for file in files}
    for directory in directories:
        sync_directory(directory)
    return directories


def _text(checkpoint: WalPosition) -> str:
    return f"{checkpoint.system}/{checkpoint.timeline}/{checkpoint.offset}"
