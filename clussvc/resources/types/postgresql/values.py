"""Pure functions on property values, which both operations and resource types use."""

from __future__ import annotations

import re


def lacks_sslmode(source: str) -> bool:
    """Return whether a Source leaves TLS to libpq, which falls back to an unencrypted connection."""
    return bool(source) and re.search(r"""(^|\s)['"]?sslmode=""", source) is None
