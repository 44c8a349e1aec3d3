"""Rules about nodes that ``apply`` checks: votes, connectivity, fencing levels and leases."""
