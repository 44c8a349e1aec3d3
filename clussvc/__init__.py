"""clussvc: a failover cluster service for Linux."""

__version__ = "0.4.0.dev0"
