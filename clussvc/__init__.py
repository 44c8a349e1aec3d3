"""clussvc: a failover cluster service for Linux."""

__version__ = "0.5.0.dev0"
