"""Who may act: membership, leases, votes, tie-breakers, and how long to wait for a silent node."""
