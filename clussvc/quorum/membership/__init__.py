"""Cluster membership: heartbeats, leases, failure detection, admission and fencing decisions."""
