"""The expiry warning for a certificate that an administrator has given to a database server."""

from __future__ import annotations

import datetime
from typing import Final

from clussvc.linux.guarded import GuardedPath

WARNING_PERIOD: Final = datetime.timedelta(days=30)


def expiry_warning(certificate: GuardedPath) -> str:
    """Return a warning if the first certificate in a PEM file is unreadable or expires within 30 days, or else ""."""
    from cryptography import x509  # Only monitors of servers with TLS need it.

    try:
        end = x509.load_pem_x509_certificate(certificate.read_bytes()).not_valid_after_utc
    except (OSError, ValueError):
        return f"the expiry of {certificate} cannot be read. Install a certificate in PEM format there"
    now = datetime.datetime.now(datetime.UTC)
    if end - now >= WARNING_PERIOD:
        return ""
    verb = "expires" if end > now else "expired"
    return f"{certificate} {verb} on {end:%Y-%m-%d}, and connections that verify it fail from then on. Renew it"
