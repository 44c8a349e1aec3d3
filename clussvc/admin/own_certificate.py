"""The certificate of an administrator, in its folder: when it ends, and a later one in its place in time.

Whoever uses a certificate renews it by that: a node signs a later end for the same key and the same role, which the
holder proves to have by the connection. So only those end that nobody has used for years.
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

CERTIFICATE: Final = "certificate.pem"
AUTHORITY: Final = "ca.pem"

RENEW_BELOW: Final = timedelta(days=3 * 365)
WARN_BELOW: Final = timedelta(days=90)


def end_of(folder: Path) -> datetime:
    """When the certificate in the folder ends. Raises OSError, or ValueError for a file that holds none."""
    return _end((folder / CERTIFICATE).read_bytes())


def key_of(certificate: str) -> str:
    """What stays of a certificate (PEM) when it is renewed. Raises ValueError."""
    key = x509.load_pem_x509_certificate(certificate.encode()).public_key()
    return hashlib.sha256(key.public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)).hexdigest()[:16]


def end_ms_of(certificate: str) -> int:
    """When a certificate (PEM) expires, in milliseconds since 1970. Raises ValueError."""
    return max(1, int(_end(certificate.encode()).timestamp()) * 1000)


def renew(folder: Path, ask: Callable[[], Mapping[str, str]], node: bytes = b"") -> str:
    """Put a later certificate into the folder, if it is time; ``ask`` gets one from the cluster. It is time as
    well when the ``node`` has shown a certificate (DER) of a successor of the authority.

    The answer is what its holder has to know: that it ends soon and could not be renewed; else nothing.
    """
    end = end_of(folder)
    left = end - datetime.now(UTC)
    is_behind = bool(node) and not _alone_signs((folder / AUTHORITY).read_bytes(), node)
    if left >= RENEW_BELOW and not is_behind:
        return ""
    try:
        made = ask()
        if is_behind or _end(made["certificate"].encode()) > end + timedelta(days=1):
            for name, key in ((CERTIFICATE, "certificate"), (AUTHORITY, "ca")):
                _exchange(folder / name, made[key])
        return ""
    except (OSError, ValueError, KeyError) as problem:
        if left >= WARN_BELOW:
            return ""
        return (
            f"The certificate in {folder} ends on {end:%Y-%m-%d} and could not be renewed ({problem});"
            " 'cluster admincert' on a member makes a new one."
        )


def _alone_signs(authorities: bytes, node: bytes) -> bool:
    try:
        for each in x509.load_pem_x509_certificates(authorities):
            x509.load_der_x509_certificate(node).verify_directly_issued_by(each)
    except (ValueError, InvalidSignature):
        return False
    return True


def _end(certificate: bytes) -> datetime:
    return x509.load_pem_x509_certificate(certificate).not_valid_after_utc


def _exchange(path: Path, text: str) -> None:
    """At once, and readable for its owner only."""
    new = path.with_name(f".{path.name}.{os.getpid()}")
    try:
        with os.fdopen(os.open(new, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "w") as file:
            file.write(text)
        new.replace(path)
    finally:
        new.unlink(missing_ok=True)
