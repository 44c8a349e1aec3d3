"""Keeps the WAL that a rewind discards, as a data set that has only ``pg_wal``."""

from __future__ import annotations

from clussvc.plugin.replication.kept_data import new_label
from clussvc.resources.types.postgresql.backup import kept_data
from clussvc.resources.types.postgresql.backup.archive_spool import ArchiveSpool
from clussvc.resources.types.postgresql.server import data_sets
from clussvc.resources.types.postgresql.server.layout import ReplicaLayout
from clussvc.resources.types.postgresql.server.timelines import Lineage, history_name, segment_start
from clussvc.resources.types.postgresql.server.user_access import copy_file
from clussvc.system.guarded import GuardedPath


def keep_diverged_wal(layout: ReplicaLayout, ours: Lineage, fork: int) -> GuardedPath:
    """Copy a stopped server's WAL from the offset ``fork`` on, and return the directory of the copy.

    Raises ClusterError(``disk-full``) or OSError.
    """
    files = _files_after(layout, ours, fork)
    kept_data.make_room(layout, sum(path.stat().st_size for path in files))
    label = new_label(layout.data, kept_data.REWOUND, expendable=True)
    directory = data_sets.directory_of(layout, label) / "pg_wal"
    data_sets.make_directories(layout, directory)
    for path in files:
        with path.open("rb") as file:
            copy_file(file, directory / path.name, directory / "copying")
    kept_data.make_room(layout)
    return directory


def _files_after(layout: ReplicaLayout, ours: Lineage, fork: int) -> list[GuardedPath]:
    wal, size = layout.data / "pg_wal", ArchiveSpool(layout).segment_bytes()
    timelines = [timeline for timeline, end in ours.ends.items() if end > fork]
    histories = [wal / history_name(timeline) for timeline in timelines]
    segments = [
        path
        for timeline in timelines
        for path in wal.glob(f"{timeline:08X}" + "[0-9A-F]" * 16)
        if fork - size < segment_start(path.name, size) < ours.ends[timeline]
    ]
    return [*filter(GuardedPath.exists, histories), *segments]
