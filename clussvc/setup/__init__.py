"""How a machine becomes a node, comes back as the same one, and ceases to be one: node file, quorum, forced starts."""
