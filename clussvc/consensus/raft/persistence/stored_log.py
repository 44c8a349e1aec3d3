"""Offline access to a node's Raft log: read it, or initialise a new one, without joining the cluster.

All entries are included, whether or not they are known to be committed. Forced quorum must lose none of them
(docs/decisions/change-of-quorum.md), and diagnostics show everything.
"""

from __future__ import annotations

import shutil
from dataclasses import dataclass
from pathlib import Path

from clussvc.consensus.raft.persistence.entries import command_of
from clussvc.consensus.raft.persistence.initial_snapshot import JOURNAL_NAME, SNAPSHOT_NAME, store_initial_snapshot
from clussvc.consensus.raft.persistence.journal import Journal, JournalIdentity, reconcile
from clussvc.consensus.raft.persistence.snapshot_file import Snapshot, decode_snapshot
from clussvc.consensus.raft.persistence.storage import DiskStorage, FileStorage


@dataclass(frozen=True, slots=True, kw_only=True)
class StoredLog:
    """The snapshot and the commands after it."""

    term: int
    """The term of the last entry."""
    index: int
    """The index of the last entry. The library also counts no-ops and membership changes."""
    applied: int
    """The number of commands that the image contains; 0 if there is no image."""
    image: bytes
    commands: tuple[bytes, ...]
    """The commands after the image, in order."""


def read_stored_log(directory: Path, *, cluster_id: str, node_id: int, storage: FileStorage | None = None) -> StoredLog:
    """Read the log. A torn write at its end is truncated, as at every start.

    Raises ClusterError like RaftNode if files are missing, damaged or belong to another node.
    """
    storage = storage if storage is not None else DiskStorage()
    path = directory / SNAPSHOT_NAME
    data = storage.read(path)
    snapshot = None if data is None else decode_snapshot(data, cluster_id=cluster_id, source=path)
    identity = JournalIdentity(cluster_id=cluster_id, node_id=node_id, members=(node_id,), joining=False)
    journal = Journal(directory / JOURNAL_NAME, identity, storage, create=False)
    try:
        reconcile(journal, snapshot, path)
        entries = journal[0 : len(journal)]
        assert isinstance(entries, list)
        after = snapshot.index if snapshot is not None else 0
        found = [command_of(entry) for entry in entries if entry[1] > after]
        return StoredLog(
            term=journal.last_term,
            index=journal.last_index,
            applied=snapshot.applied if snapshot is not None else 0,
            image=snapshot.image if snapshot is not None else b"",
            commands=tuple(command for command in found if command is not None),
        )
    finally:
        journal.close()


def initialize_offline(
    directory: Path, snapshot: Snapshot, *, node_id: int, storage: FileStorage | None = None
) -> None:
    """Durably initialise a new log generation in ``directory``, replacing its content.

    The node must be a member of the snapshot. It joins the log at its next start.
    """
    storage = storage if storage is not None else DiskStorage()
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir(mode=0o700, parents=True)
    members, initialized = store_initial_snapshot(directory, storage, snapshot, node_id=node_id)
    assert initialized, f"node {node_id} is none of the members {sorted(members)}"
    identity = JournalIdentity(
        cluster_id=snapshot.cluster_id, node_id=node_id, members=tuple(sorted(members)), joining=False
    )
    journal = Journal(directory / JOURNAL_NAME, identity, storage, create=True)
    try:
        reconcile(journal, snapshot, directory / SNAPSHOT_NAME)
    finally:
        journal.close()
    storage.sync_directory(directory.parent)
