"""Classifies the reasons in ``EverythingTerminated.not_suspended``, for which the monitor protocol has no field."""

from __future__ import annotations

import re
from typing import Final

_BY_CHANCE: Final = re.compile(
    r"it was |its [\w -]+ was running|[\w ]+ failed: |[\w ]+ did not return in time"
    r"|its processes could not be frozen in time"
)


def is_lasting_obstacle(reason: str) -> bool:
    """Return whether the next suspension would fail too. A resource that was busy or short of time may succeed."""
    return bool(reason) and not _BY_CHANCE.match(reason)
