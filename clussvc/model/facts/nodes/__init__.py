"""Facts about nodes, quorum, fencing, leases and networks."""
