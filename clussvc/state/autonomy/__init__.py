"""Autonomous groups: which parallel groups may run without quorum."""
