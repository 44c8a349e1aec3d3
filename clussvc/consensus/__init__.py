"""Consensus: the replicated log of a running node, with its Raft and quorum disk engines and its state machine."""
