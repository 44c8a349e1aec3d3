"""Offline access to a node's Raft log: read it, compact it or initialise a new one, without joining the cluster.

All entries are included, whether or not they are known to be committed. Forced quorum must lose none of them
(docs/decisions/change-of-quorum.md), and diagnostics show everything.
"""

from __future__ import annotations

import contextlib
import shutil
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from clussvc.consensus.raft.persistence.entries import Entry, command_of, is_command
from clussvc.consensus.raft.persistence.initial_snapshot import JOURNAL_NAME, SNAPSHOT_NAME, store_initial_snapshot
from clussvc.consensus.raft.persistence.journal import Journal, JournalIdentity, reconcile
from clussvc.consensus.raft.persistence.snapshot_file import Snapshot, decode_snapshot, encode_snapshot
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
    current_term: int
    members: frozenset[int]
    """The members after the last entry."""


def read_stored_log(directory: Path, *, cluster_id: str, node_id: int, storage: FileStorage | None = None) -> StoredLog:
    """Read the log. A torn write at its end is truncated, as at every start.

    Raises ClusterError like RaftNode if files are missing, damaged or belong to another node.
    """
    with _opened(directory, cluster_id, node_id, storage or DiskStorage()) as (journal, snapshot):
        commands = (command_of(entry) for entry in _entries_after(journal, snapshot))
        return StoredLog(
            term=journal.last_term,
            index=journal.last_index,
            applied=snapshot.applied if snapshot is not None else 0,
            image=snapshot.image if snapshot is not None else b"",
            commands=tuple(command for command in commands if command is not None),
            current_term=journal.getCurrentTerm(),
            members=_members_at(journal, snapshot, journal.last_index),
        )


def compact_offline(directory: Path, *, cluster_id: str, node_id: int, applied: int, image: bytes) -> None:
    """Replace the entries up to command number ``applied``, which must be committed, by their resulting ``image``."""
    storage = DiskStorage()
    with _opened(directory, cluster_id, node_id, storage) as (journal, former):
        commands = [entry for entry in _entries_after(journal, former) if is_command(entry)]
        last = commands[applied - (former.applied if former is not None else 0) - 1]
        snapshot = Snapshot(
            cluster_id=cluster_id,
            previous=journal[last[1] - journal.first_index - 1],
            last=last,
            members=tuple(sorted(_members_at(journal, former, last[1]))),
            applied=applied,
            image=image,
        )
        storage.replace(directory / SNAPSHOT_NAME, encode_snapshot(snapshot))
        reconcile(journal, snapshot, directory / SNAPSHOT_NAME)


@contextlib.contextmanager
def _opened(
    directory: Path, cluster_id: str, node_id: int, storage: FileStorage
) -> Iterator[tuple[Journal, Snapshot | None]]:
    path = directory / SNAPSHOT_NAME
    data = storage.read(path)
    snapshot = None if data is None else decode_snapshot(data, cluster_id=cluster_id, source=path)
    identity = JournalIdentity(cluster_id=cluster_id, node_id=node_id, members=(node_id,), joining=False)
    with contextlib.closing(Journal(directory / JOURNAL_NAME, identity, storage, create=False)) as journal:
        reconcile(journal, snapshot, path)
        yield journal, snapshot


def _entries_after(journal: Journal, snapshot: Snapshot | None) -> list[Entry]:
    after = snapshot.index if snapshot is not None else 0
    return [entry for entry in journal[0:] if entry[1] > after]


def _members_at(journal: Journal, snapshot: Snapshot | None, index: int) -> frozenset[int]:
    identity = journal.identity
    if snapshot is not None:
        return journal.members_at(index, frozenset(snapshot.members))
    # A joining node is in its own first list of members, but is a member only once the log adds it.
    unconfirmed = {identity.node_id} if identity.joining else set()
    return journal.members_at(index, frozenset(identity.members) - unconfirmed)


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
