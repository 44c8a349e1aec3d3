"""Runs hooks and one-off commands on this node, each in a process that outlives a restart of the service."""
