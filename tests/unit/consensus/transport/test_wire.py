"""Tests of frames and join tokens: valid ones round-trip, and all other input is refused."""

from __future__ import annotations

import base64
import contextlib
import dataclasses
import zlib

import pytest
from hypothesis import given
from hypothesis import strategies as st

from clussvc.consensus.transport.join_token import ParsedJoinToken, make_token, parse_token
from clussvc.consensus.transport.wire import FrameDecoder, FrameKind, encode_frame
from clussvc.model.errors import ClusterError

kinds = st.sampled_from(list(FrameKind))


@given(st.lists(st.tuples(kinds, st.binary(max_size=50)), max_size=8), st.integers(1, 7))
def test_frames_survive_any_fragmentation(frames: list[tuple[FrameKind, bytes]], piece: int) -> None:
    data = b"".join(encode_frame(kind, payload) for kind, payload in frames)
    decoder = FrameDecoder()
    found = [frame for at in range(0, len(data), piece) for frame in decoder.feed(data[at : at + piece])]

    assert found == frames


@pytest.mark.parametrize(
    "data", [b"\xff\xff\xff\xff\x01", b"\x00\x00\x00\x00\x01", b"\x00\x00\x00\x02\x63x", b"GET / HTTP/1.1"]
)
def test_malformed_frames_are_refused(data: bytes) -> None:
    """The cases are too long, empty, of unknown kind and of another protocol."""
    with pytest.raises(ClusterError) as caught:
        FrameDecoder().feed(data)

    assert caught.value.code == "malformed-frame"


@given(st.binary(max_size=200))
def test_any_bytes_are_frames_or_refused(data: bytes) -> None:
    """No other exception is raised, and the output is never larger than the input."""
    frames: list[tuple[FrameKind, bytes]] = []
    with contextlib.suppress(ClusterError):
        frames = FrameDecoder(bytes_max=64).feed(data)

    assert sum(len(payload) for _, payload in frames) <= len(data)


TOKEN = ParsedJoinToken(
    cluster="PAYROLL",
    contacts=(("10.0.0.1", 3343), ("fd00::1", 3343)),
    authority_sha256="ab" * 32,
    id="0123456789abcdef",
    secret="a secret",
    expires_ms=1_800_000_000_000,
)


def test_a_token_has_no_spaces_and_round_trips() -> None:
    """Surrounding whitespace from copying is ignored."""
    text = make_token(TOKEN)

    assert len(text.split()) == 1
    assert parse_token(f"  {text}\n") == TOKEN


@given(st.integers(5, 10_000))
def test_a_truncated_token_is_refused(length: int) -> None:
    text = make_token(TOKEN)
    with pytest.raises(ClusterError) as caught:
        parse_token(text[: length % (len(text) - 1)])

    assert caught.value.code == "bad-token"


@given(st.text(max_size=80))
def test_arbitrary_text_is_not_a_token(text: str) -> None:
    for candidate in (text, f"clj1-{text}"):
        with pytest.raises(ClusterError):
            parse_token(candidate)


def test_a_token_that_was_wrapped_is_read() -> None:
    """Terminals and mail programs wrap long lines."""
    text = make_token(TOKEN)

    assert parse_token(f"{text[:40]}\n  {text[40:90]}\r\n{text[90:]}") == TOKEN


@pytest.mark.parametrize("contacts", [(), (("10.0.0.1", 0),), (("10.0.0.1", 65_536),), (("10.0.0.1", -1),)])
def test_a_token_without_a_usable_contact_is_refused(contacts: tuple[tuple[str, int], ...]) -> None:
    """The checksum is correct but the content is invalid."""
    with pytest.raises(ClusterError) as caught:
        parse_token(make_token(dataclasses.replace(TOKEN, contacts=contacts)))

    assert caught.value.code == "bad-token"


def test_a_deeply_nested_token_is_refused() -> None:
    """Its checksum is correct."""
    content = b"[" * 2_900
    text = "clj1-" + base64.urlsafe_b64encode(zlib.crc32(content).to_bytes(4, "big") + content).decode().rstrip("=")
    with pytest.raises(ClusterError) as caught:
        parse_token(text)

    assert caught.value.code == "bad-token"
