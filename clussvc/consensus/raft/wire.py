"""Wire format of Raft messages: each frame is a version byte and a MessagePack array.

Every message has a fixed layout that is checked on receipt, and nothing is unpickled. Terms and indexes are
non-negative. ``stamp`` is the sender's clock, which the receiver only echoes. The echo tells a leader when a majority
certainly still followed it.
"""

from __future__ import annotations

from typing import Annotated

import msgspec

from clussvc.consensus.raft.persistence.entries import Entry
from clussvc.model.messages import encodable

FRAME_BYTES_MAX = 4 * 1024 * 1024
HEARTBEAT_BYTES_MAX = 64
"""No append without entries, and no reply to one, is longer."""
ENTRIES_MAX = 65_536
_VERSION = b"\x01"

Natural = Annotated[int, msgspec.Meta(ge=0, le=2**62)]
WireEntry = tuple[bytes, Natural, Natural]


class _Message(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True):
    pass


class Append(_Message, frozen=True, tag="a"):
    """AppendEntries: the log entries after ``prev_index``. Without entries, it is a heartbeat."""

    term: Natural
    commit: Natural
    prev_index: Natural | None
    prev_term: Natural | None
    entries: tuple[WireEntry, ...]
    stamp: float


class Alive(_Message, frozen=True, tag="l"):
    """A heartbeat without a log position, sent for example during a snapshot transfer."""

    term: Natural
    stamp: float


class AppendReply(_Message, frozen=True, tag="r"):
    """The reply to Append and Alive: whether the log matches, and the index to continue from."""

    term: Natural
    next_index: Natural
    reset: bool
    success: bool
    echo: float


class Chunk(_Message, frozen=True, tag="c"):
    """One of the ``total`` chunks of a snapshot that ends at ``index``."""

    term: Natural
    transfer: Natural
    index: Natural
    index_term: Natural
    sequence: Natural
    total: Natural
    data: bytes
    stamp: float


class ChunkReply(_Message, frozen=True, tag="k"):
    """The acknowledgement of a chunk."""

    term: Natural
    transfer: Natural
    sequence: Natural
    echo: float


class PreVote(_Message, frozen=True, tag="p"):
    """Asks whether the receiver would vote for the sender in ``term``. It changes nothing at the receiver."""

    round: Natural
    term: Natural
    last_term: Natural
    last_index: Natural


class PreVoteReply(_Message, frozen=True, tag="q"):
    """The reply to PreVote, with the replying node's own term."""

    round: Natural
    term: Natural
    granted: bool


class VoteRequest(_Message, frozen=True, tag="v"):
    """A candidate asks for a vote."""

    term: Natural
    last_term: Natural
    last_index: Natural


class VoteReply(_Message, frozen=True, tag="w"):
    """A granted vote. A refusal is not answered."""

    term: Natural


class NewerTerm(_Message, frozen=True, tag="n"):
    """The reply to a stale message, with the newer term."""

    term: Natural


class Successor(_Message, frozen=True, tag="S"):
    """Names the node that a resigning leader wants to be elected."""

    node: Natural


class ForwardRequest(_Message, frozen=True, tag="f"):
    """A command forwarded to the leader. ``boot`` and ``request`` identify it, so a late reply cannot match another
    one.
    """

    boot: Natural
    request: Natural
    command: bytes


class ForwardReply(_Message, frozen=True, tag="g"):
    """The outcome of a forwarded command: ``committed``, ``lost`` (never applied), ``busy`` or ``not-leader``."""

    boot: Natural
    request: Natural
    status: str
    index: Natural
    result: bytes


class Reminder(_Message, frozen=True, tag="m"):
    """Tells the receiver how many commands it previously reported as applied."""

    applied: Natural


class SyncTime(_Message, frozen=True, tag="s"):
    """The sender's recent sync time, and the lasting one that its health probe has found. 0 means a fast disk."""

    recent_ms: Natural
    lasting_ms: Natural


Message = (
    Append
    | Alive
    | AppendReply
    | Chunk
    | ChunkReply
    | PreVote
    | PreVoteReply
    | VoteRequest
    | VoteReply
    | NewerTerm
    | Successor
    | ForwardRequest
    | ForwardReply
    | Reminder
    | SyncTime
)

_ENCODER = msgspec.msgpack.Encoder(enc_hook=encodable)
_DECODER: msgspec.msgpack.Decoder[Message] = msgspec.msgpack.Decoder(Message)


class FrameError(ValueError):
    """A frame that no node of this version sends."""


def encode(message: Message) -> bytes:
    """Encode a message as a frame."""
    frame = _VERSION + _ENCODER.encode(message)
    assert len(frame) <= FRAME_BYTES_MAX, f"a frame of {len(frame)} bytes is too long"
    return frame


def is_reply(frame: bytes) -> bool:
    """Return whether the frame is tagged as an AppendReply. It is fully validated only when it is decoded."""
    return frame[2:4] == b"\xa1r"


def decode(frame: bytes) -> Message:
    """Decode a frame. Raises FrameError."""
    if len(frame) > FRAME_BYTES_MAX:
        raise FrameError(f"a frame of {len(frame)} bytes exceeds {FRAME_BYTES_MAX}")
    if frame[:1] != _VERSION:
        raise FrameError("a frame of another version")
    try:
        message = _DECODER.decode(memoryview(frame)[1:])
    except (msgspec.MsgspecError, ValueError, RecursionError) as error:
        # Invalid UTF-8 raises UnicodeDecodeError, which is a ValueError.
        raise FrameError(str(error)) from error
    if isinstance(message, Append):
        _check_entries(message)
    return message


def _check_entries(message: Append) -> None:
    if len(message.entries) > ENTRIES_MAX:
        raise FrameError("too many entries in one append")
    if message.prev_index is None or message.prev_term is None:
        if message.entries:
            raise FrameError("entries without the entry before them")
        return
    index, term = message.prev_index, message.prev_term
    for _, entry_index, entry_term in message.entries:
        if entry_index != index + 1 or not term <= entry_term <= message.term:
            raise FrameError("entries that are not consecutive")
        index, term = entry_index, entry_term


def plain_entries(message: Append) -> list[Entry]:
    """Return the entries in the library's layout."""
    return [(command, index, term) for command, index, term in message.entries]
