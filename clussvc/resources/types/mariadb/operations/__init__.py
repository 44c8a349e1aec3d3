"""The operations on replicated MariaDB databases. Release 0.4.0 looks for those of the adoption here."""

from clussvc.resources.types.mariadb.operations.adoption import KINDS

__all__ = ["KINDS"]
