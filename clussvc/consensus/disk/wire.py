"""Wire format of the quorum disk log's messages between nodes: MessagePack, with one layout for each message type.

Malformed input raises only :class:`ClusterError`. The stream's frame size limits the message size.

LogMark and SlotWritten are encoded as a ForwardResult for boot 0, which no process has.
"""

from __future__ import annotations

from typing import Any, Final

import msgspec

from clussvc.model.errors import ClusterError
from clussvc.model.messages import encodable
from clussvc.quorum.disk.messages import (
    Ack,
    Entries,
    Forward,
    ForwardResult,
    LogMark,
    LogMessage,
    OwnerAnnouncement,
    ProposalResult,
    SlotWritten,
    SnapshotChunk,
)

IMAGE_CHUNKS_MAX: Final = 1_024
_MARK, _SLOT = "mark:", "slot"

_LAYOUTS: Final[tuple[tuple[type[Any], type[Any]], ...]] = (
    (OwnerAnnouncement, tuple[int, int]),
    (Ack, tuple[int, int]),
    (Entries, tuple[int, int, tuple[bytes, ...]]),
    (SnapshotChunk, tuple[int, int, int, int, bytes]),
    (Forward, tuple[int, int, bytes]),
    (ForwardResult, tuple[int, int, str, int, str]),
)
_NUMBERS: Final = {cls: number for number, (cls, _) in enumerate(_LAYOUTS)}
_DECODERS: Final = tuple(msgspec.msgpack.Decoder(form) for _, form in _LAYOUTS)
_ENCODER: Final = msgspec.msgpack.Encoder(enc_hook=encodable)


def encode(message: LogMessage) -> bytes:
    """Encode a message."""
    if isinstance(message, LogMark | SlotWritten):
        message = _as_answer(message)
    match message:
        case OwnerAnnouncement(epoch=epoch, index=index) | Ack(epoch=epoch, index=index):
            fields: tuple[object, ...] = (epoch, index)
        case Entries():
            fields = (message.epoch, message.first_index, message.commands)
        case SnapshotChunk():
            fields = (message.epoch, message.index, message.number, message.total, message.data)
        case Forward():
            fields = (message.boot, message.request, message.command)
        case ForwardResult():
            fields = (message.boot, message.request, message.fate.value, message.index, message.detail)
    return bytes([_NUMBERS[type(message)]]) + _ENCODER.encode(fields)


def _as_answer(message: LogMark | SlotWritten) -> ForwardResult:
    if isinstance(message, LogMark):
        index, detail = message.index, _MARK + message.mark
    else:
        index, detail = message.counter, _SLOT
    return ForwardResult(boot=0, request=message.epoch, fate=ProposalResult.UNKNOWN, index=index, detail=detail)


def decode(data: bytes) -> LogMessage:
    """Decode a message. Raises ClusterError(``malformed-message``) with ``remote`` set."""
    try:
        number = data[0]
        fields = _DECODERS[number].decode(data[1:])
        if any(isinstance(field, int) and not 0 <= field < 2**63 for field in fields):
            raise ValueError("a number is negative or too large")
        return _from_fields(number, fields)
    except (IndexError, ValueError, msgspec.MsgspecError) as error:
        raise ClusterError(
            "malformed-message", f"a message of the quorum disk log cannot be decoded: {error}", remote=True
        ) from error


def _from_fields(number: int, fields: tuple[Any, ...]) -> LogMessage:
    cls: type = _LAYOUTS[number][0]
    if cls is OwnerAnnouncement:
        return OwnerAnnouncement(epoch=fields[0], index=fields[1])
    if cls is Ack:
        return Ack(epoch=fields[0], index=fields[1])
    if cls is Entries:
        return Entries(epoch=fields[0], first_index=fields[1], commands=fields[2])
    if cls is SnapshotChunk:
        epoch, index, chunk, total, data = fields
        if not chunk < total <= IMAGE_CHUNKS_MAX:
            raise ValueError(f"piece {chunk} of {total}")
        return SnapshotChunk(epoch=epoch, index=index, number=chunk, total=total, data=data)
    if cls is Forward:
        return Forward(boot=fields[0], request=fields[1], command=fields[2])
    boot, request, fate, index, detail = fields
    if boot == 0 and detail.startswith(_MARK):
        return LogMark(epoch=request, index=index, mark=detail.removeprefix(_MARK))
    if boot == 0 and detail == _SLOT:
        return SlotWritten(epoch=request, counter=index)
    return ForwardResult(boot=boot, request=request, fate=ProposalResult(fate), index=index, detail=detail)
