"""Time zones by name. Their rules come from this node's database, so ``apply`` must not use them."""

from __future__ import annotations

from datetime import UTC, tzinfo
from typing import Final

NAME_LENGTH_MAX: Final = 60


def find_zone(name: str) -> tzinfo | None:
    """Return the time zone with that name, or None if this node does not know it."""
    if name in ("", "UTC"):
        return UTC if name else None
    from zoneinfo import ZoneInfo

    try:
        return ZoneInfo(name)
    except KeyError, ValueError, OSError:
        return None


def is_zone_installed(name: str) -> bool:
    """Return whether a new process would find the zone. ``find_zone`` remembers those whose files were removed."""
    from zoneinfo import ZoneInfo

    try:
        ZoneInfo.no_cache(name)
    except KeyError, ValueError, OSError:
        return False
    return True


def unknown_zone(name: str) -> str:
    """Return the problem and the remedy for a zone that this machine lacks, whatever its distribution is."""
    return (
        f"there is no time zone {name[:NAME_LENGTH_MAX]!r}; name one such as Europe/Berlin, or install the package "
        "tzdata (timezone on SUSE; tzdata-legacy for older names on Debian and Ubuntu)"
    )
