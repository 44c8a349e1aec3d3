"""Protocol between the service and the process of a quorum type, over a socket pair.

Each frame (:mod:`clussvc.system.framing`) holds one MessagePack object tagged with its message type. Each side accepts
only the messages that the other may send. Anything else, or a frame above ``FRAME_BYTES_MAX``, is a protocol error.
Nothing is unpickled. Each request gets one reply with the same number before the next request is sent. ``Lost`` and
``LogRequest`` may arrive at any time.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import Final
from urllib.parse import unquote

import msgspec

from clussvc.model.errors import ClusterError
from clussvc.model.messages import encodable
from clussvc.system import framing

FRAME_BYTES_MAX: Final = 1 << 20
TRANSFER_BYTES_MAX: Final = 256 * 1024
"""Longer reads and writes are split into several requests."""
TEXT_MAX: Final = 500

_URL = re.compile(r"(?P<type>[A-Za-z][A-Za-z0-9-]*)://(?P<argument>[^?]*)(\?(?P<more>.*))?")


class Arbitrate(msgspec.Struct, frozen=True, tag=True, tag_field="message"):
    """Request to win the quorum, which is released again after ``silence_ms`` without a request.

    ``properties`` are the unparsed values from the URL. The empty name stands for the type's first property.
    """

    number: int
    type: str
    properties: dict[str, str]
    silence_ms: int


class ReadAt(msgspec.Struct, frozen=True, tag=True, tag_field="message"):
    """Read from the storage."""

    number: int
    at: int
    size: int


class WriteAt(msgspec.Struct, frozen=True, tag=True, tag_field="message"):
    """Write to the storage."""

    number: int
    at: int
    data: bytes


class Release(msgspec.Struct, frozen=True, tag=True, tag_field="message"):
    """Request to release the quorum. It does nothing if this node does not have it."""

    number: int


class Done(msgspec.Struct, frozen=True, tag=True, tag_field="message"):
    """Reply on success, with the data that was read or the size of the storage."""

    number: int
    data: bytes = b""
    size_bytes: int = 0


class Failed(msgspec.Struct, frozen=True, tag=True, tag_field="message"):
    """Reply on failure. ``code`` is one of the error codes of QuorumDevice."""

    number: int
    code: str
    text: str


class Lost(msgspec.Struct, frozen=True, tag=True, tag_field="message"):
    """Notification that this node has lost the quorum."""

    because: str


class LogRequest(msgspec.Struct, frozen=True, tag="Said", tag_field="message"):
    """A line from the type for the service log."""

    level: str
    text: str


TypeRequest = Arbitrate | ReadAt | WriteAt | Release
TypeReply = Done | Failed
REQUEST_DECODER: Final = msgspec.msgpack.Decoder(TypeRequest)
REPLY_DECODER: Final = msgspec.msgpack.Decoder(Done | Failed | Lost | LogRequest)
_ENCODER: Final = msgspec.msgpack.Encoder(enc_hook=encodable)


def frame(message: TypeRequest | TypeReply | Lost | LogRequest) -> bytes:
    """Encode a message as a frame."""
    body = _ENCODER.encode(message)
    assert len(body) <= FRAME_BYTES_MAX, len(body)
    return framing.frame(body)


@dataclass(frozen=True, slots=True, kw_only=True)
class TypeUrl:
    """A parsed quorum type URL: ``TYPE://ARGUMENT?Property=value&Property=value``."""

    type: str
    """The type's name, with hyphens for spaces."""
    properties: dict[str, str]
    """The properties. The argument is stored under the empty name."""


def parse_url(url: str) -> TypeUrl | None:
    """Parse a quorum type URL with percent-encoding. Return None if the text is not such a URL.

    Raises ClusterError(``device-unsuitable``) if its properties are malformed.
    """
    found = _URL.fullmatch(url)
    if found is None or found["type"].casefold() == "iscsi":
        return None
    properties = {"": unquote(found["argument"])} if found["argument"] else {}
    for part in (found["more"] or "").split("&"):
        name, equals, value = part.partition("=")
        if part and (not equals or not name or unquote(name) in properties):
            raise ClusterError(
                "device-unsuitable",
                f"{url!r} is malformed; give each property once, as in TYPE://ARGUMENT?Name=value&Name=value",
            )
        if part:
            properties[unquote(name)] = unquote(value)
    return TypeUrl(type=found["type"], properties=properties)
