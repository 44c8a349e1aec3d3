"""The cipher of the quorum disk: AES-256-GCM with keys derived from the key ring's secrets, which the disk never has.

Every node has a new secret before any node uses it, and keeps all former ones
(:mod:`clussvc.consensus.transport.key_ring`).
"""

from __future__ import annotations

import hmac
import os
from collections.abc import Sequence
from typing import Final

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from clussvc.quorum.disk.layout import LogDamaged

_NONCE_BYTES: Final = 12
_TAG_BYTES: Final = 16


class KeyRingCipher:
    """Implements DiskCipher. :meth:`use_secrets` may be called from any thread."""

    def __init__(self, secrets: Sequence[bytes]) -> None:
        self.use_secrets(secrets)

    def use_secrets(self, secrets: Sequence[bytes]) -> None:
        """Encrypt new logs with the first secret, and decrypt with any."""
        self._secrets = {_id_of(secret): secret for secret in secrets}
        self.key_id = _id_of(secrets[0])

    def encrypt(self, key_id: int, context: bytes, data: bytes) -> bytes:
        """Return a random nonce, followed by the encrypted data."""
        nonce = os.urandom(_NONCE_BYTES)
        return nonce + self._cipher(key_id, context).encrypt(nonce, data, None)

    def decrypt(self, key_id: int, context: bytes, data: bytes) -> bytes:
        """Decrypt the result of :meth:`encrypt`. Raises LogDamaged."""
        if key_id not in self._secrets:
            raise LogDamaged("it is encrypted with a key that this node lacks, so first try to start another node")
        try:
            if len(data) < _NONCE_BYTES + _TAG_BYTES:
                raise InvalidTag
            return self._cipher(key_id, context).decrypt(data[:_NONCE_BYTES], data[_NONCE_BYTES:], None)
        except InvalidTag:
            raise LogDamaged("its encrypted content was changed") from None

    def _cipher(self, key_id: int, context: bytes) -> AESGCM:
        return AESGCM(hmac.digest(self._secrets[key_id], b"quorum disk key" + context, "sha256"))


def _id_of(secret: bytes) -> int:
    return int.from_bytes(hmac.digest(secret, b"quorum disk id", "sha256")[:8]) | 1
