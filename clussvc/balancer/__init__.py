"""The host process of a load-balanced cluster, and what the service tells it."""
