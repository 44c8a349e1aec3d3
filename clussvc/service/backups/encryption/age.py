"""Encryption with a passphrase in the age file format, version 1 (https://age-encryption.org/v1).

A file has a text header and a binary payload. The header holds a random file key, encrypted with a key that scrypt
derives from the passphrase, and ends with a MAC. The payload is a nonce and a series of ChaCha20-Poly1305 chunks. Each
chunk's nonce has its number and marks the last one, so a truncated file is detected.

This module does not use a library for the format. ``pyrage`` 1.4.0 has no setting for scrypt's work factor, and derives
it and its limit from a timing at each call. After a pause of 0.3 s at that moment, it refused an intact file, and
encrypted 64 times more weakly. It also aborts the process when memory is short, and has one exception class for a wrong
passphrase and a damaged file.
"""

from __future__ import annotations

import base64
import binascii
import hashlib
import hmac
import os
import re
import threading
from typing import Final

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import ChaCha20Poly1305
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF

WORK_FACTOR = 18
"""The base-2 logarithm of scrypt's cost. This is age's own default, and needs 256 MiB of memory."""
WORK_FACTOR_MAX: Final = 20
"""The highest cost that a file may demand (1 GiB), since files are also decrypted on running nodes."""
CHUNK_BYTES: Final = 64 << 10

_MEMORY_BYTES_MAX: Final = (1_024 + 64) << WORK_FACTOR_MAX
_SCRYPT_LOCK: Final = threading.Lock()
"""Keeps concurrent requests from adding up their memory."""
_TAG_BYTES: Final = 16
_NONCE_BYTES: Final = 16
_FORMAT: Final = b"age-encryption.org/"
_VERSION: Final = _FORMAT + b"v1\n"
_ARMOR_BEGIN: Final = b"-----BEGIN AGE ENCRYPTED FILE-----"
_ARMOR_END: Final = b"-----END AGE ENCRYPTED FILE-----"
_HEADER: Final = re.compile(
    rb"(?P<signed>age-encryption\.org/v1\n-> scrypt (?P<salt>[A-Za-z0-9+/]{22}) (?P<factor>[1-9][0-9]?)\n"
    rb"(?P<key>[A-Za-z0-9+/]{43})\n---) (?P<mac>[A-Za-z0-9+/]{43})\n"
)
_OTHER_RECIPIENT: Final = re.compile(rb"age-encryption\.org/v1\n-> (?:X25519|ssh-\w+|piv-\w+) ")


class WrongPassphrase(Exception):
    """The passphrase does not decrypt the file key."""


class Unsupported(Exception):
    """The file may be intact, but only the age program can decrypt it. The message gives the reason."""


def is_encrypted(content: bytes) -> bool:
    """Return whether the content starts like an age file, binary or ASCII-armored."""
    return content[:1_024].lstrip().startswith((_FORMAT, _ARMOR_BEGIN))


def encrypt(content: bytes, passphrase: str) -> bytes:
    """Return the content as an age file."""
    file_key, salt, nonce = os.urandom(16), os.urandom(16), os.urandom(_NONCE_BYTES)
    wrapped = _passphrase_cipher(passphrase, salt, WORK_FACTOR).encrypt(bytes(12), file_key, None)
    signed = b"%s-> scrypt %s %d\n%s\n---" % (_VERSION, _encoded(salt), WORK_FACTOR, _encoded(wrapped))
    cipher = ChaCha20Poly1305(_derived(file_key, nonce, b"payload"))
    chunks = (cipher.encrypt(number, chunk, None) for number, chunk in _chunks(content, CHUNK_BYTES))
    return b"".join([signed, b" ", _encoded(_mac(file_key, signed)), b"\n", nonce, *chunks])


def decrypt(content: bytes, passphrase: str) -> bytes:
    """Return the content of an age file. Raises WrongPassphrase, Unsupported, or ValueError for a damaged file."""
    content = _without_armor(content)
    header = _HEADER.match(content)
    if header is None:
        if _OTHER_RECIPIENT.match(content):
            raise Unsupported("it is encrypted with a public key, not with a passphrase")
        raise ValueError("its encryption header is truncated or damaged")
    if (factor := int(header["factor"])) > WORK_FACTOR_MAX:
        raise Unsupported(f"its scrypt work factor is {factor}, and the limit is {WORK_FACTOR_MAX}")
    try:
        unwrap = _passphrase_cipher(passphrase, _decoded(header["salt"]), factor)
        file_key = unwrap.decrypt(bytes(12), _decoded(header["key"]), None)
    except InvalidTag:
        raise WrongPassphrase from None
    if not hmac.compare_digest(_encoded(_mac(file_key, header["signed"])), header["mac"]):
        raise ValueError("its encryption header is damaged")
    start = header.end() + _NONCE_BYTES
    cipher = ChaCha20Poly1305(_derived(file_key, content[header.end() : start], b"payload"))
    chunks = _chunks(content[start:], CHUNK_BYTES + _TAG_BYTES)
    try:
        return b"".join(cipher.decrypt(number, chunk, None) for number, chunk in chunks)
    except InvalidTag:
        raise ValueError("the passphrase is correct, but the file is truncated or damaged") from None


def _chunks(content: bytes, size: int) -> list[tuple[bytes, bytes]]:
    """Split the content into at least one chunk, and return each with its nonce."""
    starts = range(0, len(content) or 1, size)
    return [
        (number.to_bytes(11, "big") + bytes([start == starts[-1]]), content[start : start + size])
        for number, start in enumerate(starts)
    ]


def _without_armor(content: bytes) -> bytes:
    if not content[:1_024].lstrip().startswith(_ARMOR_BEGIN):
        return content
    body, end, _ = content.lstrip().removeprefix(_ARMOR_BEGIN).partition(_ARMOR_END)
    try:
        return base64.b64decode(b"".join(body.split()), validate=True) if end else b""
    except binascii.Error:
        return b""  # The caller reports the missing header.


def _passphrase_cipher(passphrase: str, salt: bytes, factor: int) -> ChaCha20Poly1305:
    # The service's other threads keep running, because hashlib releases the interpreter lock.
    secret, salt = passphrase.encode(errors="surrogatepass"), _FORMAT + b"v1/scrypt" + salt
    with _SCRYPT_LOCK:
        try:
            key = hashlib.scrypt(secret, salt=salt, n=1 << factor, r=8, p=1, maxmem=_MEMORY_BYTES_MAX, dklen=32)
        except ValueError as error:  # The parameters are valid, so OpenSSL could not allocate its memory.
            raise MemoryError from error
    return ChaCha20Poly1305(key)


def _derived(file_key: bytes, salt: bytes, purpose: bytes) -> bytes:
    return HKDF(algorithm=SHA256(), length=32, salt=salt, info=purpose).derive(file_key)


def _mac(file_key: bytes, signed: bytes) -> bytes:
    return hmac.digest(_derived(file_key, b"", b"header"), signed, "sha256")


def _encoded(data: bytes) -> bytes:
    return base64.b64encode(data).rstrip(b"=")


def _decoded(text: bytes) -> bytes:
    return base64.b64decode(text + b"=" * (-len(text) % 4))
