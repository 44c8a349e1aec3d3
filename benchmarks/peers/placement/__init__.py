"""Comparison of imported configurations with Pacemaker's scheduler. See docs/reference/pacemaker-import.md."""
