"""Tests of the wire format of quorum disk log messages."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from clussvc.consensus.disk.thread import reservation_key
from clussvc.consensus.disk.wire import decode, encode
from clussvc.model.errors import ClusterError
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

NUMBERS = st.integers(0, 2**63 - 1)
MESSAGES: st.SearchStrategy[LogMessage] = st.one_of(
    st.builds(OwnerAnnouncement, epoch=NUMBERS, index=NUMBERS),
    st.builds(LogMark, epoch=NUMBERS, index=NUMBERS, mark=st.text(max_size=16)),
    st.builds(SlotWritten, epoch=NUMBERS, counter=NUMBERS),
    st.builds(Ack, epoch=NUMBERS, index=NUMBERS),
    st.builds(Entries, epoch=NUMBERS, first_index=NUMBERS, commands=st.lists(st.binary(), max_size=4).map(tuple)),
    st.builds(
        SnapshotChunk, epoch=NUMBERS, index=NUMBERS, number=st.integers(0, 7), total=st.just(8), data=st.binary()
    ),
    st.builds(Forward, boot=NUMBERS, request=NUMBERS, command=st.binary()),
    st.builds(
        ForwardResult,
        boot=st.integers(1, 2**63 - 1),
        request=NUMBERS,
        fate=st.sampled_from(ProposalResult),
        index=NUMBERS,
        detail=st.text(max_size=9),
    ),
)


@given(MESSAGES)
def test_message_round_trip(message: LogMessage) -> None:
    assert decode(encode(message)) == message


def code_of(data: bytes) -> str:
    """Return the error code, or an empty string if the bytes are a valid message."""
    try:
        decode(data)
    except ClusterError as error:
        return error.code
    return ""


@given(st.binary(max_size=200))
def test_noise_is_refused(data: bytes) -> None:
    assert code_of(data) in ("", "malformed-message")


@given(MESSAGES, st.data())
def test_a_corrupted_message_is_refused_or_decodes_as_another(message: LogMessage, data: st.DataObject) -> None:
    said = bytearray(encode(message))
    at = data.draw(st.integers(0, len(said) - 1))
    said[at] ^= 1 << data.draw(st.integers(0, 7))
    cut = data.draw(st.integers(0, len(said)))
    assert {code_of(bytes(said)), code_of(bytes(said[:cut]))} <= {"", "malformed-message"}


@pytest.mark.parametrize("wrong", [{"number": 8}, {"total": 5_000}])
def test_a_snapshot_with_too_many_chunks_is_refused(wrong: dict[str, int]) -> None:
    image = SnapshotChunk(**({"epoch": 1, "index": 1, "number": 0, "total": 8, "data": b"x"} | wrong))  # type: ignore[arg-type]
    with pytest.raises(ClusterError):
        decode(encode(image))


def test_every_boot_of_every_node_has_a_key_of_its_own() -> None:
    keys = {reservation_key(cluster * 32, node, boot) for cluster in "ab" for node in range(1, 128) for boot in (1, 2)}
    assert len(keys) == 2 * 127 * 2
    assert all(0 < key < 2**64 for key in keys)
