"""API tokens: the bearer credentials of the HTTP API. The cluster stores only their hashes."""

from __future__ import annotations

import hashlib
import re
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

PREFIX: Final = "clt1-"
"""Starts every token, so that secret scanners and redaction can recognise one."""
SECRET_BYTES: Final = 32
TOKEN_PATTERN: Final = re.compile(rf"{PREFIX}[0-9a-f]{{{2 * SECRET_BYTES}}}")


@dataclass(frozen=True, slots=True, kw_only=True)
class ApiToken:
    """The record of a token that has not been revoked."""

    name: str
    role: str
    secret_sha256: str
    expires_ms: int
    """Wall-clock time in milliseconds since 1970."""
    created_by: str

    @property
    def holder(self) -> str:
        """Its name in the audit trail. The name of a certificate or an account cannot contain a slash."""
        return f"token/{self.name}"


def hash_of(secret: str) -> str:
    """Return the stored form of a token. A token is random, so it needs neither a salt nor a slow hash."""
    return hashlib.sha256(secret.encode()).hexdigest()


def find_token(tokens: Iterable[ApiToken], secret_sha256: str) -> ApiToken | None:
    """Return the token with that hash. The time of the comparison reveals nothing about a secret."""
    return next((token for token in tokens if token.secret_sha256 == secret_sha256), None)
