"""The name of this machine's time zone, and the package with further zones."""

from __future__ import annotations

import contextlib
import os
from pathlib import Path
from typing import Final

from clussvc.model.user_input.time_zones import find_zone, is_zone_installed
from clussvc.system.host.distribution import Distribution, Family, detect

_LEGACY_SINCE: Final = {Family.DEBIAN: (13,), Family.UBUNTU: (23, 10)}
"""The releases from which names such as US/Eastern and Asia/Calcutta are in a package of their own."""


def local_zone_name(link: Path = Path("/etc/localtime")) -> str:
    """Return a name such as Europe/Berlin. It is empty if the zone has no name, or only a fixed offset as UTC has."""
    setting = os.environ.get("TZ", str(link)).removeprefix(":")
    with contextlib.suppress(OSError):
        setting = os.readlink(setting) if setting.startswith("/") else setting
    name = setting.rpartition("zoneinfo/")[2]
    zone = find_zone(name)
    return name if zone is not None and zone.utcoffset(None) is None else ""


def zone_package(host: Distribution | None = None) -> str:
    """Return the package that most probably has a time zone which this machine lacks."""
    host = host or detect()
    since = _LEGACY_SINCE.get(host.family)
    if since is None or () < host.release < since:  # Debian's testing and unstable have no number.
        return host.package_hint("tzdata")
    return "tzdata-legacy" if is_zone_installed("Europe/Berlin") else "tzdata and tzdata-legacy"
