"""Benchmarks of file servers and their clients."""
