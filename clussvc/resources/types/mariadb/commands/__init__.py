"""``cluster mariadb``. The commands under ``cluster replica`` cover durability and rebuilds."""

from clussvc.resources.types.mariadb.commands import adoption, backups

__all__ = ["adoption", "backups"]
