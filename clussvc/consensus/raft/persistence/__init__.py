"""The Raft log on disk: journal, snapshots and the encoding of entries."""
