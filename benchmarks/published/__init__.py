"""The figures of README.md and docs/performance.md: their plan, their measurement and their tables."""
