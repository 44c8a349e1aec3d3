"""``cluster mariadb``. The commands under ``cluster replica`` cover durability and rebuilds."""

from clussvc.resources.types.mariadb.commands import actions, adoption, backups, client

__all__ = ["actions", "adoption", "backups", "client"]
