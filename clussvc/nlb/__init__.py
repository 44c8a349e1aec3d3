"""Network Load Balancing: its settings, and the protocol by which hosts agree on their clients."""
