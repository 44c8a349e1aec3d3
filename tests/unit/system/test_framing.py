"""Tests of the length-prefixed framing that the node, monitor and quorum type protocols share."""

from __future__ import annotations

import io

import pytest

from clussvc.system.framing import FrameSplitter, FrameTooLongError, frame, read_frame

BODIES = [b"first", b"", b"x" * 16]
STREAM = b"".join(map(frame, BODIES))


def test_the_prefix_is_a_four_byte_big_endian_length() -> None:
    assert frame(b"abc") == b"\x00\x00\x00\x03abc"


@pytest.mark.parametrize("chunk_bytes", [1, 3, 7, len(STREAM)])
def test_frames_are_split_regardless_of_chunk_size(chunk_bytes: int) -> None:
    splitter = FrameSplitter(16)
    chunks = [STREAM[at : at + chunk_bytes] for at in range(0, len(STREAM), chunk_bytes)]

    assert [body for chunk in chunks for body in splitter.feed(chunk)] == BODIES
    assert splitter.is_empty


def test_a_blocking_read_consumes_exactly_one_frame() -> None:
    stream = io.BytesIO(STREAM)

    assert [read_frame(stream.read, 16) for _ in BODIES] == BODIES


def test_an_oversized_frame_is_rejected_by_its_prefix() -> None:
    prefix = frame(b"x" * 17)[:4]

    with pytest.raises(FrameTooLongError, match="17 bytes"):
        list(FrameSplitter(16).feed(prefix))
    with pytest.raises(FrameTooLongError, match="17 bytes"):
        read_frame(io.BytesIO(prefix).read, 16)
