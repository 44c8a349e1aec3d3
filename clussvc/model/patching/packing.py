"""Measures and compresses the JSON that has to fit into an operation's record."""

from __future__ import annotations

import base64
import json
import zlib
from typing import Any


def size_of(value: object) -> int:
    """Return the bytes that a JSON value takes in the record."""
    return len(json.dumps(value))


def compress(value: object) -> str:
    """Return a JSON value as compressed text."""
    return base64.b64encode(zlib.compress(json.dumps(value).encode())).decode()


def decompress(text: str) -> Any:
    """Return the JSON value that was compressed."""
    return json.loads(zlib.decompress(base64.b64decode(text)))
