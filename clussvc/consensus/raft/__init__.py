"""The Raft log of a Majority Node Set: PySyncObj with our own guard, journal and snapshots.

The service uses :class:`RaftThread`, and tests and simulations use :class:`RaftNode`. The library version is pinned and
its source is unmodified. :mod:`clussvc.consensus.raft.protocol.guard` lists the defects that are worked around.

An acknowledged entry is on the stable storage of a majority, in the same order on every node.
"""
