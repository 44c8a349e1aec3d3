"""Public interface of the Raft log of a Majority Node Set: PySyncObj with our own guard, journal and snapshots.

The service uses :class:`RaftThread`, and tests and simulations use :class:`RaftNode`. The library version is pinned and
its source is unmodified. :mod:`clussvc.consensus.raft.protocol.guard` lists the defects that are worked around.

An acknowledged entry is on the stable storage of a majority, in the same order on every node.
"""

from __future__ import annotations

from clussvc.consensus.raft.node import RaftNode, RaftStatistics
from clussvc.consensus.raft.persistence.initial_snapshot import SNAPSHOT_NAME, initial_snapshot, store_initial_snapshot
from clussvc.consensus.raft.persistence.snapshot_file import Snapshot, decode_snapshot, encode_snapshot
from clussvc.consensus.raft.persistence.storage import DiskStorage, FileStorage
from clussvc.consensus.raft.protocol.link import CommittedEntryLost
from clussvc.consensus.raft.thread import RaftThread
from clussvc.consensus.raft.values import Done, Outcome, OutcomeKind, PriorProgress, RaftSettings, StateMachine

__all__ = [
    "SNAPSHOT_NAME",
    "CommittedEntryLost",
    "DiskStorage",
    "Done",
    "FileStorage",
    "Outcome",
    "OutcomeKind",
    "PriorProgress",
    "RaftNode",
    "RaftSettings",
    "RaftStatistics",
    "RaftThread",
    "Snapshot",
    "StateMachine",
    "decode_snapshot",
    "encode_snapshot",
    "initial_snapshot",
    "store_initial_snapshot",
]
