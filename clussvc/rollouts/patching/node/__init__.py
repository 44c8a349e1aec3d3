"""Patching on a node: its jobs, the package managers, and the schedule."""
