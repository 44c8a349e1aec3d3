"""Cluster networks, and faults of their links."""
