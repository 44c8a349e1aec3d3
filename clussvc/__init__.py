"""clussvc: a failover cluster service for Linux."""

__version__ = "0.6.0.dev0"
