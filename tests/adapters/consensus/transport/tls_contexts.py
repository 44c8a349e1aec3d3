"""TLS contexts for tests, built from arbitrary PEM files."""

from __future__ import annotations

import ssl

from clussvc.system import tls


def server_context(*, certificate: str, key: str, authority: str, require_client: bool) -> ssl.SSLContext:
    """Return a TLS server context from PEM files. Unless ``require_client`` is set, clients may be anonymous."""
    context = tls.server_context(require_client=require_client)
    context.load_cert_chain(certificate, key)
    context.load_verify_locations(cafile=authority)
    return context


def client_context(*, certificate: str, key: str, authority: str) -> ssl.SSLContext:
    """Return a TLS client context from PEM files."""
    context = tls.client_context()
    context.load_cert_chain(certificate, key)
    context.load_verify_locations(cafile=authority)
    return context
