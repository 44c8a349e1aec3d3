"""Benchmarks of replicated MariaDB: a fault campaign, and comparisons of failover, switchover and commit rate."""
