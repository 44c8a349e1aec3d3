"""Replicated logs for the simulator: Raft, quorum disk, and a simple model."""
