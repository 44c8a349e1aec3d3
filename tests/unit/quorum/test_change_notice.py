"""Tests of splitting and reassembling the state sent after a quorum change."""

from __future__ import annotations

from dataclasses import replace

from hypothesis import given
from hypothesis import strategies as st

from clussvc.model.ids import NodeId
from clussvc.quorum import change_notice
from clussvc.quorum.change_notice import GenerationNotice, StateAssembler, StateChunk, split_state
from clussvc.system import codec

N1, N2 = NodeId(1), NodeId(2)


def parts(data: bytes, *, generation: int = 3) -> list[StateChunk]:
    return split_state(generation=generation, index=7, snapshot=True, data=data)


def test_chunks_are_reassembled_per_sender() -> None:
    long = bytes(range(256)) * (change_notice.CHUNK_BYTES // 64)
    first, second = parts(long), parts(b"short", generation=4)
    assert (len(first), len(second)) == (4, 1)
    reader = StateAssembler()
    assert [reader.add(N1, piece) for piece in first[:3]] == [None] * 3
    assert reader.add(N2, second[0]) == b"short"
    assert reader.add(N1, first[3]) == long
    assert parts(b"")[0].total == 1


def test_a_chunk_out_of_sequence_aborts_the_transfer() -> None:
    first = parts(bytes(3 * change_notice.CHUNK_BYTES))
    for wrong in (first[2], replace(first[1], index=8), replace(first[1], total=9), replace(first[1], number=-1)):
        reader = StateAssembler()
        assert reader.add(N1, first[0]) is None
        assert reader.add(N1, wrong) is None
        assert reader.add(N1, first[1]) is None
        assert reader.add(N1, first[2]) is None
    reader = StateAssembler()
    assert reader.add(N1, replace(first[0], total=change_notice.CHUNKS_MAX + 1)) is None
    reader.add(N1, first[0])
    reader.forget(N1)
    assert [reader.add(N1, piece) for piece in first[1:]] == [None, None]


@given(word=st.one_of(st.builds(GenerationNotice, generation=st.integers(0, 2**40)), st.just(parts(b"x" * 300)[0])))
def test_messages_round_trip(word: GenerationNotice | StateChunk) -> None:
    assert codec.decode_one_of(GenerationNotice | StateChunk, codec.encode_value(word)) == word
