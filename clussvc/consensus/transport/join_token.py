"""Join token: a one-time string with everything that a new machine needs to find and trust the cluster.

It is ``clj1-`` followed by the base64 of a checksum and a small JSON value. The secret grants one join. The fingerprint
of the authority's certificate lets the new machine authenticate the cluster before it sends the secret. The cluster
stores only a hash of the secret and enforces the expiry itself. The token also carries the expiry time, so that the new
machine can report an expired token immediately.

Checking the fingerprint is a form of certificate pinning. The members named in the token are the seed nodes; there is
no other peer discovery.
"""

from __future__ import annotations

import base64
import binascii
import hashlib
import json
import secrets
import zlib
from dataclasses import dataclass

from clussvc.model.errors import ClusterError

PREFIX = "clj1-"
TOKEN_LENGTH_MAX = 4_096


@dataclass(frozen=True, slots=True, kw_only=True)
class ParsedJoinToken:
    """A parsed join token. ``contacts`` are the addresses and ports of members."""

    cluster: str
    contacts: tuple[tuple[str, int], ...]
    authority_sha256: str
    id: str
    secret: str
    expires_ms: int
    """Wall clock, milliseconds since 1970."""


def new_secret() -> tuple[str, str]:
    """Return an id and a secret for a new token."""
    return secrets.token_hex(8), secrets.token_urlsafe(32)


def secret_sha256(secret: str) -> str:
    """Return the hash that the cluster stores. The secret has 256 random bits, so a plain hash cannot be
    brute-forced.
    """
    return hashlib.sha256(secret.encode()).hexdigest()


def make_token(token: ParsedJoinToken) -> str:
    """Encode a token as a string without spaces."""
    content = json.dumps(
        [token.cluster, token.contacts, token.authority_sha256, token.id, token.secret, token.expires_ms],
        separators=(",", ":"),
    ).encode()
    checked = zlib.crc32(content).to_bytes(4, "big") + content
    return PREFIX + base64.urlsafe_b64encode(checked).decode().rstrip("=")


def parse_token(text: str) -> ParsedJoinToken:
    """Parse a token. Raises ClusterError(``bad-token``) if it was truncated or altered."""
    # Remove line breaks added by terminals or mail, and surrounding punctuation. A token contains neither.
    text = "".join(text.split()).strip(".,;:'\"<>()“”")
    if not text.startswith(PREFIX) or len(text) > TOKEN_LENGTH_MAX:
        raise ClusterError(
            "bad-token", f"this is not a join token; tokens begin with {PREFIX} and come from 'cluster node add NAME'"
        )
    try:
        checked = base64.urlsafe_b64decode(text.removeprefix(PREFIX) + "=" * (-len(text.removeprefix(PREFIX)) % 4))
        if len(checked) < 4 or zlib.crc32(checked[4:]) != int.from_bytes(checked[:4], "big"):
            raise ValueError("checksum")
        cluster, contacts, authority, token_id, secret, expires_ms = json.loads(checked[4:])
        token = ParsedJoinToken(
            cluster=str(cluster),
            contacts=tuple((str(address), int(port)) for address, port in contacts),
            authority_sha256=str(authority),
            id=str(token_id),
            secret=str(secret),
            expires_ms=int(expires_ms),
        )
        if not token.contacts or not all(0 < port < 65_536 for _, port in token.contacts):
            raise ValueError("contacts")
        return token
    except (ValueError, TypeError, OverflowError, RecursionError, binascii.Error) as error:
        raise ClusterError(
            "bad-token", "the join token is damaged; copy the whole token again, or create a new one"
        ) from error
