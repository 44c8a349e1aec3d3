"""TLS for notifications: certificates are always verified, and failures are described with their remedy."""

from __future__ import annotations

import ssl

from clussvc.system.tls import external_context


def verifying_context(ca_file: str) -> ssl.SSLContext:
    """Return a context that trusts the system's certificate authorities and those in NotifyCaFile."""
    context = external_context()
    context.load_default_certs()
    try:
        if ca_file:
            context.load_verify_locations(ca_file)
    except ssl.SSLError:
        raise ValueError(f"the NotifyCaFile {ca_file} has no valid certificate; give a file in PEM format") from None
    except OSError as error:
        raise ValueError(
            f"the NotifyCaFile {ca_file} cannot be read ({error.strerror}); copy it to every node"
        ) from None
    return context


def connection_problem(peer: str, error: BaseException | str) -> str:
    """Describe why the connection to ``peer`` has failed."""
    if isinstance(error, ssl.SSLCertVerificationError):
        return (
            f"the certificate of {peer} is not trusted ({error.verify_message.rstrip('.')}); use the host name in the "
            "certificate, and set NotifyCaFile for a private certificate authority"
        )
    if isinstance(error, ssl.SSLError):
        return f"TLS with {peer} failed ({error.reason or error}); check that this port expects TLS"
    return f"the connection to {peer} failed: {getattr(error, 'strerror', None) or error}"
