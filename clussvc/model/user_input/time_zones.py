"""Time zones by name. Their rules come from this node's database, so ``apply`` must not use them."""

from __future__ import annotations

from datetime import UTC, tzinfo


def find_zone(name: str) -> tzinfo | None:
    """Return the time zone with that name, or None if this node does not know it."""
    if name in ("", "UTC"):
        return UTC if name else None
    from zoneinfo import ZoneInfo

    try:
        return ZoneInfo(name)
    except KeyError, ValueError, OSError:
        return None
