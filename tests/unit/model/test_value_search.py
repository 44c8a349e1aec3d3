"""The indexed search for secrets masks exactly what a plain search of every position and every line masks."""

import itertools
from unittest.mock import patch

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from clussvc.model.security import key_search
from clussvc.model.security.api_tokens import PREFIX, SECRET_BYTES
from clussvc.model.security.key_search import KeySearch
from clussvc.model.security.redaction import LogMasker, Redactor, _by_pattern_near
from clussvc.model.security.value_search import (
    LENGTH_MIN,
    PART_LENGTH_MIN,
    WORD_BELOW,
    ValueSearch,
    masked_part,
    merged,
)

OTHERS = [f"{number:03}-other-secret-of-the-cluster"[:length] for number in range(20) for length in (6, 12, 30)]
"""Enough secrets of each width that the text is sampled."""
SECRETS = st.lists(
    st.one_of(st.text("ab-é\n", min_size=3, max_size=17), st.text("abc-", min_size=16, max_size=40)),
    min_size=1,
    max_size=4,
)
BY_PATTERN = [" --TOKEN Unknown ", "\nhttp://u:Unknown@h\n", f"\n{PREFIX}{'0' * 2 * SECRET_BYTES}\n"]
FILLERS = st.sampled_from(["", " ", "\n", "...", "a", "ab-", "\udcff", *BY_PATTERN])


@st.composite
def secrets_and_text(draw):
    """Return secrets, and a text with some of them, their beginnings and their ends."""
    secrets = draw(SECRETS)
    parts = []
    for _ in range(draw(st.integers(0, 6))):
        secret, cut = draw(st.sampled_from(secrets)), draw(st.integers(1, 8))
        parts += [draw(FILLERS), draw(st.sampled_from([secret, secret[:-cut], secret[cut:]])), draw(FILLERS)]
    return secrets + draw(st.sampled_from([[], OTHERS])), "".join(parts)


def common_length(one, other):
    return max(length for length in range(len(other) + 1) if one.startswith(other[:length]))


def plain_beginnings(secrets, text):
    reached = 0
    for start in range(len(text)):
        rest = text[start:]
        alike = sorted(s for s in secrets if len(s) > PART_LENGTH_MIN and rest.startswith(s[:PART_LENGTH_MIN]))
        if alike and start + PART_LENGTH_MIN > reached:
            rest = rest[: max(map(len, alike))]
            neighbours = [s for s in alike if s < rest][-1:] + [s for s in alike if s >= rest][:1]
            length, secret = max((common_length(rest, secret), secret) for secret in neighbours)
            reached = start + length
            yield start, reached, length < len(secret) and secret[length - 1 : length + 1].isalnum()


def plain_ranges(secrets, text):
    ranges = []
    for secret, start in itertools.product(secrets, range(len(text))):
        end = start + len(secret)
        is_word = not text[start - 1 : start].isalnum() and not text[end : end + 1].isalnum()
        if text[start:end] == secret and len(secret) >= (LENGTH_MIN if is_word else WORD_BELOW):
            ranges.append((start, end))
    for start, end, is_inside_word in plain_beginnings(secrets, text):
        if end == len(text) or "..." in text[end - 3 : end + 4] or (is_inside_word and not text[end].isalnum()):
            ranges.append((start, end))
    for from_end, to_end, is_inside_word in plain_beginnings([secret[::-1] for secret in secrets], text[::-1]):
        start = len(text) - to_end
        if text[:start].endswith("...") or (is_inside_word and not text[start - 1 : start].isalnum()):
            ranges.append((start, len(text) - from_end))
    return merged(ranges)


def plain_pieces(redactor, pieces, length_max):
    """Mask the whole text, and then each piece by itself."""
    text, cuts = "".join(pieces), [0, *itertools.accumulate(map(len, pieces))]
    ranges = redactor.search.ranges(text)
    for cut in cuts[1:-1]:
        if text[cut - 1 : cut] != "\n":
            ranges += _by_pattern_near(text, cut)
    unfinished_from = redactor.search.unfinished_from(text)
    if not pieces[-1].endswith("\n") and len(text) - unfinished_from >= LENGTH_MIN:
        ranges.append((unfinished_from, len(text)))
    masked = [masked_part(text, merged(ranges), start, end) for start, end in itertools.pairwise(cuts)]
    return [redactor.redact(redactor.excerpt(piece.removesuffix("\n"), 0, length_max)) for piece in masked]


@given(st.data(), st.sampled_from([4, 8, 16]), st.sampled_from([1, 40, 100, key_search.SAMPLES_MAX]))
def test_every_occurrence_of_a_key_is_found_with_any_stride(data, width, samples_max):
    keys = data.draw(st.lists(st.text("ab", min_size=width, max_size=width), min_size=1, max_size=4))
    keys += [str(number).zfill(width) for number in range(data.draw(st.sampled_from([0, 15])))]
    text = "".join(data.draw(st.lists(st.sampled_from(keys) | st.text("ab0", max_size=9))))

    with patch.object(key_search, "SAMPLES_MAX", samples_max):
        positions = KeySearch(keys, width).positions(text)

    assert [start for start in range(len(text)) if text[start : start + width] in keys] == positions


@settings(max_examples=200)
@given(secrets_and_text())
def test_secrets_and_their_remains_are_found_as_by_a_plain_search(case):
    secrets, text = case

    assert plain_ranges(secrets, text) == ValueSearch(secrets).ranges(text)


@settings(max_examples=200)
@given(secrets_and_text(), st.lists(st.integers(0, 200), max_size=3), st.sampled_from([20, 1_000]))
def test_a_page_is_masked_as_if_each_piece_were_searched_again(case, divisions, length_max):
    secrets, text = case
    line_ends = [position + 1 for position, character in enumerate(text) if character == "\n"]
    cuts = sorted([0, *line_ends, *divisions, len(text)])
    pieces = [text[start:end] for start, end in itertools.pairwise(cuts) if end <= len(text)]
    redactor = Redactor(secrets)

    assert plain_pieces(redactor, pieces, length_max) == redactor.redact_pieces(pieces, length_max)


def test_a_beginning_at_the_end_of_a_line_is_masked_although_the_page_goes_on():
    redactor = Redactor(["correct-horse-battery-staple"])

    assert ["is ***", "next"] == redactor.redact_pieces(["is correct-horse-battery\n", "next\n"], 100)


def test_lines_without_a_trace_of_a_secret_are_searched_only_as_a_page():
    pieces = [f"line {number}\n" for number in range(100)] + [f"with {OTHERS[2]}\n"]

    with patch.object(ValueSearch, "candidates", autospec=True, side_effect=ValueSearch.candidates) as search:
        shown = Redactor(OTHERS).redact_pieces(pieces, 100)

    assert ("with ***", 2) == (shown[-1], search.call_count)


@pytest.mark.parametrize("order", [(0, 1), (1, 0)])
def test_a_repeated_field_is_masked_by_value_only_in_the_line_that_quotes_no_caller(order):
    lines = ["T info a.b name=hunter22", "T info a.b name=hunter22 user_text=True"]
    masker = LogMasker(Redactor(["hunter22"]))

    assert {0: 'T info a.b name="***"', 1: lines[1]} == {number: masker.line(lines[number]) for number in order}


@settings(max_examples=200)
@given(secrets_and_text())
def test_an_extended_index_masks_every_whole_secret_and_holds_back_as_much(case):
    secrets, text = case
    base = Redactor([*OTHERS, *secrets[1:]])
    base.build_index()

    extended = base.with_values(frozenset([*OTHERS, *secrets]))

    whole = Redactor(extended.values)
    assert extended.search.unfinished_from(text) <= whole.search.unfinished_from(text)
    masked = extended.search.ranges(text)
    for start, end in whole.search.ranges(text):
        if text[start:end] in secrets:
            assert any(first <= start and end <= last for first, last in masked)


def test_secrets_that_arrive_one_by_one_are_indexed_far_less_than_quadratically():
    secrets, redactor = [f"secret-number-{number:04}" for number in range(400)], Redactor()

    with patch("clussvc.model.security.redaction._variants_of", side_effect=lambda secret: {secret}) as indexed:
        for count, secret in enumerate(secrets, 1):
            redactor = redactor.with_values(frozenset(secrets[:count]))
            assert "*** ***" == redactor.by_value(f"{secrets[0]} {secret}")

    assert indexed.call_count < 400 * 400 / 2 / 6
    assert secrets[0] == redactor.with_values(frozenset(secrets[1:])).by_value(secrets[0])
