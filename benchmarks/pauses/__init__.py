"""Pauses and crashes of a web service and of a slow program. docs/performance.md has the method."""
