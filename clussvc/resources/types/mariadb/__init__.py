"""Replicated MariaDB (docs/decisions/mariadb.md). The package uses only the public interface, ``clussvc.plugin``."""
