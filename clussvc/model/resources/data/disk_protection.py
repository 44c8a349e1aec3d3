"""What a resource reports about its shared disks: whether they reject the writes of a former owner."""

from __future__ import annotations

from typing import Final

FENCE_WAIT_LEVEL: Final = 5
"""From this functional level on, a group with an unprotected disk waits for the fence, and overlaps are stored."""

PROTECTION_KEY: Final = "disk-protection"
"""The key of the WarningChanged that carries the report, which is stored in ``Resource.disk_protection``."""
PROTECTED: Final = "protected"
UNPROTECTED: Final = "unprotected"
