"""The two file formats of a repository.

A record is a line with a SHA-256 checksum, followed by JSON. A stream is a sequence of frames, each a 32-bit length and
a zlib block. With a key, the block is encrypted with AES-256-GCM and follows its nonce. A record has each stream's
checksum.
"""

from __future__ import annotations

import hashlib
import json
import os
import secrets
import zlib
from collections.abc import Iterable, Iterator
from dataclasses import asdict, dataclass
from typing import Any, Final

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from clussvc.api.engine.typed_state import from_json
from clussvc.plugin.paths import GuardedPath
from clussvc.plugin.types import ClusterError
from clussvc.resources.types.mariadb.server.layout import sync_path

CHUNK_BYTES: Final = 1 << 20
_LENGTH_BYTES: Final = 4
_NONCE_BYTES: Final = 12


class DamagedError(ClusterError):
    """A file of the repository is missing or was changed."""

    def __init__(self, path: GuardedPath, problem: str = "is damaged: its checksum is wrong") -> None:
        super().__init__("backup-damaged", f"{path} {problem}. Check the storage, and take a full backup")
        self.path = path


@dataclass(frozen=True, slots=True, kw_only=True)
class Stream:
    """The sizes and the checksum of a stored stream."""

    size_bytes: int
    stored_bytes: int
    sha256: str


def write_record(path: GuardedPath, record: Any) -> None:
    """Store a dataclass atomically and durably."""
    text = json.dumps(asdict(record), indent=1).encode()
    draft = path.with_suffix(".draft")
    with draft.open("wb") as file:
        file.write(hashlib.sha256(text).hexdigest().encode() + b"\n" + text)
        file.flush()
        os.fsync(file.fileno())
    draft.replace(path)
    sync_path(path.parent)


def read_record[Record](path: GuardedPath, cls: type[Record]) -> Record:
    """Load a dataclass. Raises DamagedError."""
    try:
        checksum, _, text = path.read_bytes().partition(b"\n")
    except FileNotFoundError:
        raise DamagedError(path, "is missing") from None
    if checksum != hashlib.sha256(text).hexdigest().encode():
        raise DamagedError(path)
    return from_json(cls, json.loads(text))


def write_stream(path: GuardedPath, chunks: Iterable[bytes], key: bytes) -> Stream:
    """Store chunks of up to CHUNK_BYTES durably."""
    checksum = hashlib.sha256()
    size_bytes = 0
    with path.open("wb") as file:
        for chunk in chunks:
            block = zlib.compress(chunk, 1)
            if key:
                nonce = secrets.token_bytes(_NONCE_BYTES)
                block = nonce + AESGCM(key).encrypt(nonce, block, b"%d" % size_bytes)
            frame = len(block).to_bytes(_LENGTH_BYTES) + block
            file.write(frame)
            checksum.update(frame)
            size_bytes += len(chunk)
        file.flush()
        os.fsync(file.fileno())
        return Stream(size_bytes=size_bytes, stored_bytes=file.tell(), sha256=checksum.hexdigest())


def require_stream(path: GuardedPath, stream: Stream) -> None:
    """Raise DamagedError unless the file exists with the right size."""
    if not path.exists():
        raise DamagedError(path, "is missing")
    stored_bytes = path.stat().st_size
    if stored_bytes != stream.stored_bytes:
        raise DamagedError(path, f"is damaged: it has {stored_bytes} bytes instead of {stream.stored_bytes}")


def read_stream(path: GuardedPath, stream: Stream, key: bytes) -> Iterator[bytes]:
    """Yield the chunks. Raises DamagedError, at the latest after the last one."""
    require_stream(path, stream)
    checksum = hashlib.sha256()
    size_bytes = 0
    with path.open("rb") as file:
        for length in iter(lambda: file.read(_LENGTH_BYTES), b""):
            block = file.read(min(int.from_bytes(length), 2 * CHUNK_BYTES))
            checksum.update(length + block)
            try:
                if key:
                    block = AESGCM(key).decrypt(block[:_NONCE_BYTES], block[_NONCE_BYTES:], b"%d" % size_bytes)
                chunk = zlib.decompress(block)
            except InvalidTag, ValueError, zlib.error:
                raise DamagedError(path) from None
            size_bytes += len(chunk)
            yield chunk
    if checksum.hexdigest() != stream.sha256:
        raise DamagedError(path)
