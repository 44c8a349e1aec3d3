"""TLS as every part of the product speaks it: version 1.3, with identities of the cluster's own authority, at any date.

A certificate has to be signed by the authority; when it begins and ends is not looked at while connecting. Nodes need
no clocks that agree, and one whose clock is wrong (an empty battery, a start in 1970) must be able to talk to the
others all the same. Who is at the other end stands in a URI of the certificate, so host names say nothing.
"""

from __future__ import annotations

import ssl
from pathlib import Path
from typing import Final

from clussvc.linux.files import held

NO_CHECK_TIME: Final = ssl.VerifyFlags(0x200000)
"""OpenSSL's X509_V_FLAG_NO_CHECK_TIME, for which Python has no name."""


def client_side() -> ssl.SSLContext:
    """For dialling; a certificate is demanded. What it is to be verified by is still to be loaded."""
    context = _new(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_REQUIRED
    return context


def server_side(*, require_client: bool) -> ssl.SSLContext:
    """For listening. Without ``require_client`` a client may stay anonymous."""
    context = _new(ssl.PROTOCOL_TLS_SERVER)
    context.verify_mode = ssl.CERT_REQUIRED if require_client else ssl.CERT_OPTIONAL
    return context


def load_keys(context: ssl.SSLContext, authority: Path, own: Path, key: Path | None, *, for_people: bool) -> None:
    """With the authorities that lie beside that one (:mod:`clussvc.comms.key_ring`). Raises OSError."""
    with held(authority.parent):
        context.load_verify_locations(authority)
        for name in ("other.pem", "former.pem") if for_people else ("other.pem",):
            if authority.with_name(name).exists():
                context.load_verify_locations(authority.with_name(name))
        context.load_cert_chain(own, key)


def _new(protocol: int) -> ssl.SSLContext:
    context = ssl.SSLContext(protocol)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    context.verify_flags |= NO_CHECK_TIME
    return context
