"""Machines made of namespaces, and a cluster on them: for tests, demonstration and benchmarks."""
