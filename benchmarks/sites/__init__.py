"""Benchmarks of routed networks and sites."""
