"""Initial state of a node's Raft log: the file names, and the first snapshot of a later generation."""

from __future__ import annotations

from pathlib import Path

from clussvc.consensus.raft.persistence.entries import NO_OPERATION
from clussvc.consensus.raft.persistence.snapshot_file import Snapshot, encode_snapshot
from clussvc.consensus.raft.persistence.storage import FileStorage

FIRST_ENTRIES = ((NO_OPERATION, 2, 1), (NO_OPERATION, 3, 1))
"""The entries that precede every log of a later generation, identical on all nodes.

A joining node starts at entry 1. It is therefore behind these entries and first receives the snapshot, without which it
could not apply commands.
"""
JOURNAL_NAME = "raft.journal"
SNAPSHOT_NAME = "raft.snapshot"


def initial_snapshot(*, cluster_id: str, members: frozenset[int], index: int, image: bytes) -> Snapshot:
    """Build the snapshot with which every voter starts a new log generation.

    ``image`` is the state after the last command of the previous log, and ``members`` are the voters at that point.
    """
    previous, last = FIRST_ENTRIES
    return Snapshot(
        cluster_id=cluster_id,
        previous=previous,
        last=last,
        members=tuple(sorted(members)),
        applied=index,
        image=image,
    )


def store_initial_snapshot(
    directory: Path, storage: FileStorage, snapshot: Snapshot, *, node_id: int
) -> tuple[frozenset[int], bool]:
    """Durably store the initial snapshot in the empty ``directory``. Returns the members and whether it was stored.

    A node that is not a member of the snapshot starts empty, like a joining node.
    """
    members = frozenset(snapshot.members)
    if node_id not in members:
        return members | {node_id}, False
    storage.replace(directory / SNAPSHOT_NAME, encode_snapshot(snapshot))
    return members, True
