"""Benchmarks. They measure and report, and have no pass or fail thresholds."""
