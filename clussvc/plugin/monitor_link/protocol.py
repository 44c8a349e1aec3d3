"""Monitor protocol: framing of the commands and reports between the service and a monitor on a Unix socket pair.

Each frame (:mod:`clussvc.system.framing`) holds one msgpack array ``[tag, fields, facts]``. Each side accepts only the
classes that the other may send. Anything else, and any frame above ``FRAME_BYTES_MAX``, is a protocol error that closes
the connection. Nothing is ever unpickled. ``Ping`` and ``Pong`` belong to this layer and show that the monitor's main
loop is still running.
"""

from __future__ import annotations

import socket
from collections import deque
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from typing import Any, Final, get_args

import msgspec

from clussvc.model.errors import ClusterError
from clussvc.model.facts.catalogue import declared_facts
from clussvc.model.facts.texts import facts_of, with_facts
from clussvc.model.messages import encodable
from clussvc.model.monitor_messages import MonitorCommand, MonitorReport, OpenResource
from clussvc.model.tags import tag_of, tagged
from clussvc.system.framing import FrameSplitter, FrameTooLongError, frame

FRAME_BYTES_MAX: Final = 5 << 18
"""Maximum frame size. Checkpoints take up to 683 KiB of it."""

OVERSIZED: Final = ""
"""The only private property of a resource whose settings do not fit into a frame. Its value is the error message."""

HUNG_STATUS: Final = 75
"""Exit status of a monitor that exited to stop a hung online call during a terminate-all."""


@tagged("Ping")
@dataclass(frozen=True, slots=True, kw_only=True)
class Ping:
    """Liveness check of the monitor's main loop."""

    number: int


@tagged("Pong")
@dataclass(frozen=True, slots=True, kw_only=True)
class Pong:
    """Reply to the Ping with the same number."""

    number: int


class _Envelope(msgspec.Struct, array_like=True):
    tag: str
    fields: msgspec.Raw
    facts: dict[str, Any] = {}


class MessageCodec[T]:
    """Encodes and decodes the messages of one direction. It accepts only the given classes."""

    def __init__(self, classes: Iterable[type[Any]]) -> None:
        self._encoder = msgspec.msgpack.Encoder(enc_hook=encodable)
        self._envelope = msgspec.msgpack.Decoder(_Envelope)
        self._decoders = {tag_of(known): msgspec.msgpack.Decoder(known) for known in classes}

    def encode(self, message: T) -> bytes:
        """Return the frame for ``message``. Raises ClusterError(``message-too-large``)."""
        tag = tag_of(type(message))
        assert tag in self._decoders, f"{tag} does not belong to this side of the protocol"
        body = self._encoder.encode((tag, message, facts_of(message)))
        if len(body) > FRAME_BYTES_MAX and isinstance(message, OpenResource):
            # An error would end the service, on each node that is given the group.
            problem = (
                f"its properties and checkpoints take {len(body)} bytes, and at most {FRAME_BYTES_MAX} are allowed:"
                " shorten its private properties"
            )
            spec = replace(message.spec, private={OVERSIZED: problem}, checkpoints=(), providers=())
            body = self._encoder.encode((tag, replace(message, spec=spec)))
        if len(body) > FRAME_BYTES_MAX:
            raise ClusterError(
                "message-too-large",
                f"a {tag} for the resource monitor takes {len(body)} bytes; at most {FRAME_BYTES_MAX} are allowed",
            )
        return frame(body)

    def decode(self, body: bytes) -> T:
        """Decode the body of one frame. Raises a remote ClusterError(``monitor-protocol``)."""
        try:
            envelope = self._envelope.decode(body)
            decoder = self._decoders.get(envelope.tag)
            if decoder is None:
                raise _protocol_error(f"it sent an unknown message {envelope.tag[:60]!r}")
            if envelope.facts:
                declared_facts()
            message: T = with_facts(decoder.decode(envelope.fields), envelope.facts)
        except (msgspec.MsgspecError, ValueError, RecursionError) as error:
            # Invalid UTF-8 raises UnicodeDecodeError, which is a ValueError.
            raise _protocol_error(f"it sent a malformed message: {error}") from error
        return message


class FrameReader(FrameSplitter):
    """Splits the stream of a monitor connection into frame bodies."""

    def __init__(self) -> None:
        super().__init__(FRAME_BYTES_MAX)

    def feed(self, chunk: bytes) -> Iterator[bytes]:
        """Yield the bodies that ``chunk`` completes, in order. Raises a remote ClusterError(``monitor-protocol``)."""
        try:
            yield from super().feed(chunk)
        except FrameTooLongError as error:
            raise _protocol_error(str(error)) from error


def _protocol_error(reason: str) -> ClusterError:
    return ClusterError(
        "monitor-protocol", f"the other end of the monitor connection broke the protocol: {reason}", remote=True
    )


def command_codec() -> MessageCodec[MonitorCommand | Ping]:
    """Return the codec for messages from the service."""
    return MessageCodec((*get_args(MonitorCommand), Ping))


def report_codec() -> MessageCodec[MonitorReport | Pong]:
    """Return the codec for messages from a monitor."""
    return MessageCodec((*get_args(MonitorReport), Pong))


def send_queued(connection: socket.socket, outbox: deque[bytes]) -> None:
    """Send from the front of the queue as much as a non-blocking socket accepts.

    If the peer is gone, the queue is emptied. The next read, or the peer's pidfd, reports that.
    """
    while outbox:
        try:
            sent = connection.send(outbox[0])
        except BlockingIOError:
            return
        except OSError:
            outbox.clear()
            return
        if sent < len(outbox[0]):
            outbox[0] = outbox[0][sent:]
            return
        outbox.popleft()
