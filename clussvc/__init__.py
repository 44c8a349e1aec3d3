"""clussvc: a failover cluster service for Linux."""

__version__ = "0.3.0.dev0"
