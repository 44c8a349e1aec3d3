"""The sockets between a resource and the service of its node."""
