"""SCRAM-SHA-256 verifiers (RFC 5802, RFC 7677), so that the server never sees the replication password."""

from __future__ import annotations

import base64
import hashlib
import hmac
import secrets
import stringprep
import unicodedata
from typing import Final

ITERATIONS: Final = 4096
_PROHIBITED: Final = (
    stringprep.in_table_a1,
    stringprep.in_table_c21_c22,
    stringprep.in_table_c3,
    stringprep.in_table_c4,
    stringprep.in_table_c5,
    stringprep.in_table_c6,
    stringprep.in_table_c7,
    stringprep.in_table_c8,
    stringprep.in_table_c9,
)


def scram_verifier(password: str) -> str:
    """The value for ALTER ROLE ... PASSWORD. The server stores it as it is, whatever password_encryption says."""
    salt = secrets.token_bytes(16)
    salted = hashlib.pbkdf2_hmac("sha256", _prepared(password).encode(), salt, ITERATIONS)
    stored = hashlib.sha256(hmac.digest(salted, b"Client Key", "sha256")).digest()
    server = hmac.digest(salted, b"Server Key", "sha256")
    return "SCRAM-SHA-256${}:{}${}:{}".format(
        ITERATIONS, *(base64.b64encode(each).decode() for each in (salt, stored, server))
    )


def _prepared(password: str) -> str:
    """The password after SASLprep (RFC 4013). Like libpq, this uses it unchanged if SASLprep rejects it."""
    spaced = (" " if stringprep.in_table_c12(each) else each for each in password)
    mapped = "".join(each for each in spaced if not stringprep.in_table_b1(each))
    if not mapped or any(table(each) for each in mapped for table in _PROHIBITED):
        return password
    right_to_left = [stringprep.in_table_d1(each) for each in mapped]
    if any(right_to_left) and (
        any(map(stringprep.in_table_d2, mapped)) or not (right_to_left[0] and right_to_left[-1])
    ):
        return password
    return unicodedata.normalize("NFKC", mapped)
