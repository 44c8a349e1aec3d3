"""With what a node begins its part of a log: the names of its files, and the first snapshot of a later generation."""

from __future__ import annotations

from pathlib import Path

from clussvc.global_update.raft.entries import NO_OPERATION
from clussvc.global_update.raft.snapshot_file import Snapshot, encode_snapshot
from clussvc.global_update.raft.storage import Storage

FIRST_ENTRIES = ((NO_OPERATION, 2, 1), (NO_OPERATION, 3, 1))
"""Before everything that a log of a later generation holds; equal on all nodes. A node that joins begins with entry 1,
so it is behind all of it and gets the snapshot first, without which commands mean nothing."""
JOURNAL_NAME = "raft.journal"
SNAPSHOT_NAME = "raft.snapshot"


def beginning(*, cluster_id: str, members: frozenset[int], index: int, image: bytes) -> Snapshot:
    """With what every voter begins the log of a later generation: the state after the last command of the one before.
    ``members``: the voters of that moment."""
    previous, last = FIRST_ENTRIES
    return Snapshot(
        cluster_id=cluster_id,
        previous=previous,
        last=last,
        members=tuple(sorted(members)),
        applied=index,
        image=image,
    )


def begin(folder: Path, storage: Storage, snapshot: Snapshot, *, node_id: int) -> tuple[frozenset[int], bool]:
    """Make it durable that this node begins the log in the empty ``folder`` with a snapshot, and say which members the
    log has for it and whether it begins so. One that is no member of it begins with nothing, as a node that joins."""
    members = frozenset(snapshot.members)
    if node_id not in members:
        return members | {node_id}, False
    storage.replace(folder / SNAPSHOT_NAME, encode_snapshot(snapshot))
    return members, True
