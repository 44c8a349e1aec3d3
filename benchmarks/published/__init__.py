"""The figures of the READMEs and docs/performance.md: their plan, their measurement and their tables."""
