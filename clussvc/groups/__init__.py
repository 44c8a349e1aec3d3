"""Groups and their resources: placement, failover, start and stop order, and states."""
