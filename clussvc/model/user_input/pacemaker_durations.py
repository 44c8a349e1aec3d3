"""Durations in Pacemaker's notation, which its configurations, OCF metadata and agents use."""

from __future__ import annotations

import re
from typing import Final

from clussvc.model.user_input import units

_ISO_8601: Final = re.compile("p(?:#w)?(?:#d)?(?:t(?:#h)?(?:#m)?)?(?:#s)?".replace("#", "([0-9]{1,9})"))
_ISO_PARTS: Final = ("7d", "1d", "1h", "1min", "1s")
_NUMBER_AND_UNIT: Final = re.compile(r"([0-9]{1,10}) *(ms|msec|s|sec|m|min|h|hr)?")


def duration_ms(text: str) -> int | None:
    """Parse a duration such as 90, 2min or PT2M; None if it is invalid. A number without a unit means seconds."""
    text = text.strip().casefold()
    iso = _ISO_8601.fullmatch(text)
    if iso and any(iso.groups()):
        parts = zip(iso.groups("0"), _ISO_PARTS, strict=True)
        return sum(int(count) * units.parse(part, "ms") for count, part in parts)
    simple = _NUMBER_AND_UNIT.fullmatch(text)
    return units.parse(simple[1] + (simple[2] or "s"), "ms") if simple else None
