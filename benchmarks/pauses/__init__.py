"""Pauses and crashes with default settings: ``python -m benchmarks 'pauses-*'``. docs/performance.md has the method."""
