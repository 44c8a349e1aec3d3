"""TLS settings for the whole product. Every client gets its context here, so none depends on Python's defaults.

Within the cluster, connections use version 1.3 and certificates from the cluster's own authority (CA). A certificate
must be signed by the authority, but its validity dates are not checked when connecting. Nodes do not need synchronized
clocks, and a node with a wrong clock (a dead battery, a start in 1970) must still reach the others. The peer's identity
is a URI in its certificate, so host names are not checked.

Other systems are verified as curl verifies them; see ``external_context``.
"""

from __future__ import annotations

import ssl
from collections.abc import Callable
from pathlib import Path
from typing import Final

from clussvc.system.files import locked_directory

NO_CHECK_TIME: Final = ssl.VerifyFlags(0x200000)
"""OpenSSL's X509_V_FLAG_NO_CHECK_TIME, for which Python has no name."""


def client_context() -> ssl.SSLContext:
    """Return a client context that requires a server certificate. The caller must still load the trusted
    authorities.
    """
    context = _new(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_REQUIRED
    return context


def external_context(*, verify: bool = True) -> ssl.SSLContext:
    """Return a client context for a server outside the cluster. The caller must still load the trusted authorities.

    It checks the chain, the dates and the host name, and may trust an intermediate authority. Unlike
    ``ssl.create_default_context``, it does not enforce RFC 5280 strictly, which would refuse an authority from a plain
    ``openssl req -x509`` for its missing key usage.
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.verify_flags = ssl.VERIFY_X509_TRUSTED_FIRST | ssl.VERIFY_X509_PARTIAL_CHAIN
    if not verify:
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
    return context


def server_context(*, require_client: bool) -> ssl.SSLContext:
    """Return a server context. Unless ``require_client`` is set, clients may be anonymous."""
    context = _new(ssl.PROTOCOL_TLS_SERVER)
    context.verify_mode = ssl.CERT_REQUIRED if require_client else ssl.CERT_OPTIONAL
    return context


def load_keys(context: ssl.SSLContext, authority: Path, own: Path, key: Path | None, *, for_people: bool) -> None:
    """Load a certificate, its key and the trusted authorities (see :mod:`clussvc.consensus.transport.key_ring`). Raises
    OSError.

    ``for_people`` is for connections of administrators: authorities from before a key rotation are trusted too.
    """
    with locked_directory(authority.parent):
        context.load_verify_locations(authority)
        for name in ("other.pem", "former.pem") if for_people else ("other.pem",):
            if authority.with_name(name).exists():
                context.load_verify_locations(authority.with_name(name))
        context.load_cert_chain(own, key)


def own_hosts(names: tuple[str, ...], addresses: tuple[str, ...]) -> tuple[str, ...]:
    """Return the hosts that a node's certificate always covers."""
    return tuple(dict.fromkeys(host.lower() for host in (*names, *addresses)))


def named_context(
    context_for: Callable[[tuple[str, ...]], ssl.SSLContext], names: tuple[str, ...], addresses: tuple[str, ...]
) -> ssl.SSLContext:
    """Return a server context for a node's names and addresses. ``context_for`` builds one for a list of hosts.

    It also covers the node's names in whatever domain the client requests, so the node needs no DNS lookup.
    """
    own = own_hosts(names, addresses)

    def qualify(connection: ssl.SSLObject | ssl.SSLSocket, requested: str | None, _context: object) -> None:
        short = {name.lower().partition(".")[0] for name in names}
        if requested and requested.lower() not in own and requested.lower().partition(".")[0] in short:
            connection.context = context_for((*own, requested.lower()))

    context = context_for(own)
    context.sni_callback = qualify
    return context


def _new(protocol: int) -> ssl.SSLContext:
    context = ssl.SSLContext(protocol)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    context.verify_flags |= NO_CHECK_TIME
    return context
