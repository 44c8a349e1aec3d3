"""The lineage of data: a token that clones inherit, and that changes when data in doubt become the primary's.

Servers of different lineages may have different rows at the same position.
"""

from __future__ import annotations

from typing import Final

from clussvc.plugin.paths import GuardedPath

FILE: Final = "clussvc-lineage"


def read(data: GuardedPath) -> str:
    """Return the token; "" for the first lineage."""
    path = data / FILE
    return path.read_text(encoding="ascii") if path.exists() else ""
