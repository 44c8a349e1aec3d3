"""How a record stores the arguments of an operation: all of them packed, and the public ones readable."""

from __future__ import annotations

import json
import zlib
from typing import Any, Final

from clussvc.api.engine.cluster import Failed
from clussvc.api.requests import Plain, StartType
from clussvc.api.support import json_steps
from clussvc.model.errors import ClusterError
from clussvc.model.security.redaction import Redactor
from clussvc.model.security.secrets import MASK
from clussvc.model.win32 import Win32

PACKED_BYTES_MAX: Final = 256 * 1024
"""The limit after compression. The start, with the steps, must fit into one log entry of 512 KiB."""
PUBLIC_LENGTH_MAX: Final = 1_000
OMITTED: Final = "(too long to show)"


def pack(arguments: Plain) -> bytes:
    """Compress the arguments."""
    compressor = zlib.compressobj()
    parts = [compressor.compress(piece) for piece in json_steps.pieces(arguments)]
    return b"".join(parts) + compressor.flush()


def pack_for_log(declared: StartType[Any], arguments: Plain) -> bytes:
    """Compress the arguments that may be stored. Raises Failed if they are too large."""
    packed = pack(declared.storable(arguments))
    require_size("arguments, compressed,", len(packed), PACKED_BYTES_MAX)
    return packed


def unpack(packed: bytes) -> Plain:
    """Invert :func:`pack`."""
    text = zlib.decompress(packed)
    try:
        arguments: Plain = json_steps.decode(text)
    except ClusterError, ValueError:
        arguments = json.loads(text)  # An earlier release, with its higher limits, has started the operation.
    return arguments


def public(declared: StartType[Any], arguments: Plain) -> str:
    """Return the arguments that every user may see, as JSON."""
    redactor, shown = redactor_of(declared, arguments), {}
    for name, value in arguments.items():
        if name in declared.secret:
            shown[name] = MASK
        elif sum(map(len, json_steps.pieces(value))) > PUBLIC_LENGTH_MAX:
            shown[name] = OMITTED
        else:
            shown[name] = redactor.redact_nested(value)
    return json.dumps(shown)


def redactor_of(declared: StartType[Any], arguments: Plain) -> Redactor:
    """Return a redactor for the secret arguments that are texts, or lists of NAME=VALUE."""
    values = [arguments.get(name) for name in declared.secret]  # An earlier release may not have known one.
    entries = [entry for value in values if isinstance(value, list) for entry in value if isinstance(entry, str)]
    texts = [value for value in values if isinstance(value, str)]
    return Redactor([*texts, *(entry.partition("=")[2] for entry in entries)])


def require_size(what: str, size: int, limit: int) -> None:
    """Raise Failed if a part of the record exceeds its limit."""
    if size > limit:
        raise Failed(
            Win32.INVALID_PARAMETER,
            f"The {what} of the operation would take {size} bytes; the limit is {limit}.",
            "too-large",
        )
