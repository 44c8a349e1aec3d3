"""The replicated log of a Majority Node Set, made of PySyncObj behind a guard, a journal and snapshots of our own.

This module is the door: :class:`RaftThread` for the service, :class:`RaftNode` for tests and simulations, and the
values they take and give. The library is used unmodified and pinned; ``guard`` says what it is guarded against.

Acknowledged means: on stable storage of a majority, in one order everywhere.
"""

from __future__ import annotations

from clussvc.consensus.raft.node import RaftNode, RaftStatistics
from clussvc.consensus.raft.persistence.initial_snapshot import SNAPSHOT_NAME, initial_snapshot, store_initial_snapshot
from clussvc.consensus.raft.persistence.snapshot_file import Snapshot, decode_snapshot, encode_snapshot
from clussvc.consensus.raft.persistence.storage import DiskStorage, Storage
from clussvc.consensus.raft.protocol.link import CommittedEntryLost
from clussvc.consensus.raft.thread import RaftThread
from clussvc.consensus.raft.values import Done, Outcome, OutcomeKind, PriorProgress, RaftSettings, StateMachine

__all__ = [
    "SNAPSHOT_NAME",
    "CommittedEntryLost",
    "DiskStorage",
    "Done",
    "Outcome",
    "OutcomeKind",
    "PriorProgress",
    "RaftNode",
    "RaftSettings",
    "RaftStatistics",
    "RaftThread",
    "Snapshot",
    "StateMachine",
    "Storage",
    "decode_snapshot",
    "encode_snapshot",
    "initial_snapshot",
    "store_initial_snapshot",
]
