"""The warnings that all databases share. A key begins with the code of its problem, and may continue with ``:NAME``."""

from __future__ import annotations

from typing import Final

CANNOT_COMMIT: Final = "cannot-commit"
"""The key of the warning that a client of the primary could not commit. Name the session or setting that blocks it."""
SETTING_CHANGED: Final = "setting-changed"
"""The key of the warning that a setting was changed by hand on one server, and would not survive a switchover."""
UNPROTECTED_TABLES: Final = "durability:tables"
"""The key of the warning about tables whose rows a crash, a restart or a failover can lose."""
KEYLESS_TABLES: Final = "keyless-tables"
"""The key of the warning about large tables without a primary key, whose changes a replica applies slowly."""
DATA_CODES: Final = (CANNOT_COMMIT, SETTING_CHANGED, KEYLESS_TABLES)
