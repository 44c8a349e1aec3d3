"""The name of this machine's time zone."""

from __future__ import annotations

import contextlib
import os
from pathlib import Path

from clussvc.model.user_input.time_zones import find_zone


def local_zone_name(link: Path = Path("/etc/localtime")) -> str:
    """Return a name such as Europe/Berlin. It is empty if the zone has no name, or only a fixed offset as UTC has."""
    setting = os.environ.get("TZ", str(link)).removeprefix(":")
    with contextlib.suppress(OSError):
        setting = os.readlink(setting) if setting.startswith("/") else setting
    name = setting.rpartition("zoneinfo/")[2]
    zone = find_zone(name)
    return name if zone is not None and zone.utcoffset(None) is None else ""
