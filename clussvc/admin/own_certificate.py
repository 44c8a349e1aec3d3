"""Expiry and automatic renewal of an administrator's client certificate.

Using a certificate renews it: a node signs a new certificate for the same key and role, and the TLS connection proves
that the client has that key. Only certificates that are unused for years expire.
"""

from __future__ import annotations

import hashlib
import os
from collections.abc import Callable, Mapping
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Final

from cryptography import x509
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from clussvc.model.errors import error_text
from clussvc.system.files import replace_file

CERTIFICATE: Final = "certificate.pem"
AUTHORITY: Final = "ca.pem"

RENEW_BELOW: Final = timedelta(days=3 * 365)
WARN_BELOW: Final = timedelta(days=90)


def expiry_of(directory: Path) -> datetime:
    """Return when the certificate in the directory expires. Raises OSError, or ValueError if the file is invalid."""
    return _expiry((directory / CERTIFICATE).read_bytes())


def key_of(certificate: str) -> str:
    """Return the key id of a certificate (PEM), which stays the same on renewal. Raises ValueError."""
    key = x509.load_pem_x509_certificate(certificate.encode()).public_key()
    return hashlib.sha256(key.public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)).hexdigest()[:16]


def expiry_ms_of(certificate: str) -> int:
    """Return when a certificate (PEM) expires, in milliseconds since 1970. Raises ValueError."""
    return max(1, int(_expiry(certificate.encode()).timestamp()) * 1000)


def renew(directory: Path, request_renewal: Callable[[], Mapping[str, str]], node: bytes = b"") -> str:
    """Renew the certificate in the directory if it is due, with one that ``request_renewal`` gets from the cluster.

    Renewal is also due if the ``node`` certificate (DER) was issued by a newer certificate authority, or if the copy
    of the CA certificate is due. Returns a warning if the certificate expires soon and could not be renewed, and
    otherwise an empty string.
    """
    end = expiry_of(directory)
    left = end - datetime.now(UTC)
    authority = (directory / AUTHORITY).read_bytes()
    is_rotated = bool(node) and not _issued_by_all(authority, node)
    is_behind = is_rotated or _expiry(authority) - datetime.now(UTC) < RENEW_BELOW
    if left >= RENEW_BELOW and not is_behind:
        return ""
    try:
        renewed = request_renewal()
        if is_behind or _expiry(renewed["certificate"].encode()) > end + timedelta(days=1):
            for name, key in ((CERTIFICATE, "certificate"), (AUTHORITY, "ca")):
                temporary = directory / f".{name}.{os.getpid()}"  # Several commands may renew at the same time.
                replace_file(directory / name, renewed[key].encode(), mode=0o600, durable=True, temporary=temporary)
        return ""
    except (OSError, ValueError, KeyError) as problem:
        if not timedelta() < left < WARN_BELOW:  # After the expiry, the refusal of the command has the remedy.
            return ""
        return (
            f"The certificate in {directory} expires on {end:%Y-%m-%d} and could not be renewed "
            f"({error_text(problem)}). Run 'cluster certificate create' on a node to create a new one."
        )


def _issued_by_all(authorities: bytes, node: bytes) -> bool:
    try:
        for each in x509.load_pem_x509_certificates(authorities):
            x509.load_der_x509_certificate(node).verify_directly_issued_by(each)
    except ValueError, InvalidSignature:
        return False
    return True


def _expiry(certificate: bytes) -> datetime:
    return x509.load_pem_x509_certificate(certificate).not_valid_after_utc
