"""The names of the MariaDB resource types."""

from typing import Final

REPLICA_TYPE: Final = "MariaDB Replica"
PRIMARY_TYPE: Final = "MariaDB Primary"
