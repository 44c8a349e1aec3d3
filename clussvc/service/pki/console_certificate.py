"""Expiry of ``ConsoleCertificate``, which only the administrator can renew."""

from __future__ import annotations

import datetime
from typing import Final

from clussvc.consensus.transport.authority import expiry_of
from clussvc.model.errors import ClusterError
from clussvc.system.guarded import GuardedPath

WARN_BELOW: Final = datetime.timedelta(days=14)
"""ACME clients renew earlier than this."""


def console_certificate_problem(path: str, now: datetime.datetime) -> str:
    """Return a warning if the certificate in this file expires soon, and otherwise an empty string."""
    if not path:
        return ""
    try:
        end = expiry_of(GuardedPath(path).read_bytes())
    except ClusterError, OSError, ValueError:
        return ""  # The console reports a file that it cannot use.
    if end - now >= WARN_BELOW:
        return ""
    verb = "expired" if end < now else "expires"
    return f"the ConsoleCertificate {verb} on {end:%Y-%m-%d}; replace {path} on this node, which needs no restart"
