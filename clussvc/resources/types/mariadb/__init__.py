"""Replicated MariaDB (docs/decisions/databases.md). The package uses only the public interface, ``clussvc.plugin``."""
