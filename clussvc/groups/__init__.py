"""Resource groups: where they run (placement, failover, failback), how they start and stop, and their status."""
