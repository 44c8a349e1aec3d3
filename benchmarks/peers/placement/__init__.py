"""Comparison of imported configurations with Pacemaker's scheduler. See docs/migration/from-pacemaker.md."""
