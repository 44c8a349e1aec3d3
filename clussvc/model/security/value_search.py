"""Search for known secrets in a text, also for those of which a cut has left only the beginning or the end.

The time is linear in the length of the text, however many secrets there are.
"""

from __future__ import annotations

import bisect
import heapq
import itertools
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from typing import Final

from clussvc.model.security.key_search import KeySearch
from clussvc.model.security.mask import MASK

LENGTH_MIN: Final = 4
"""Shorter secrets are only found by pattern."""
WORD_BELOW: Final = 8
"""Shorter secrets are only found as whole words."""
PART_LENGTH_MIN: Final = 16
"""The beginning or the end of a secret is found if it has this many characters."""
_KEY_WIDTHS: Final = (PART_LENGTH_MIN, WORD_BELOW, LENGTH_MIN)
_SORTED_AT_ONCE_MAX: Final = 4_096

Range = tuple[int, int]
"""The start and the end of a part of a text."""
Candidates = Mapping[int, list[int]]
"""For each width of a key, the positions at which a text has the first or the last characters of a secret."""


class ValueSearch:
    """An index of secrets by their first and their last characters."""

    def __init__(self, secrets: Iterable[str]) -> None:
        self._secrets = frozenset(secret for secret in secrets if len(secret) >= LENGTH_MIN)
        self._sorted = _sorted_in_steps(self._secrets)
        self.length_max = max((len(secret) for secret in self._secrets), default=0)
        self._lengths: dict[int, dict[str, tuple[int, ...]]] = defaultdict(dict)
        """For each width of a key, the lengths of the secrets that begin with each key."""
        for secret in self._secrets:
            key = _key_of(secret)
            lengths = self._lengths[len(key)].get(key, ())
            if len(secret) not in lengths:
                self._lengths[len(key)][key] = (*lengths, len(secret))
        self._beginnings = _Beginnings(self._sorted)
        self._ends = _Beginnings(_sorted_in_steps(secret[::-1] for secret in self._secrets))
        keys = {width: [*lengths] for width, lengths in self._lengths.items()}
        for reversed_key in self._ends.keys:
            keys[PART_LENGTH_MIN].append(reversed_key[::-1])
        self._keys = {width: KeySearch(of_width, width) for width, of_width in keys.items()}

    def candidates(self, text: str) -> Candidates:
        """Return the positions at which a secret may be. No part of the text without one of them has a secret."""
        return {width: starts for width, keys in self._keys.items() if (starts := keys.positions(text))}

    def ranges(self, text: str, candidates: Candidates | None = None) -> list[Range]:
        """Return the positions of the secrets and of their remains, in order and without overlap."""
        if candidates is None:
            candidates = self.candidates(text)
        if not candidates:
            return []
        found = [*self._whole(text, candidates)]
        starts = candidates.get(PART_LENGTH_MIN, [])
        for start, end, is_inside_word in self._beginnings.find(text, starts):
            if end == len(text) or "..." in text[end - 3 : end + 4] or (is_inside_word and not text[end].isalnum()):
                found.append((start, end))
        reversed_starts = [len(text) - PART_LENGTH_MIN - start for start in reversed(starts)]
        for from_end, to_end, is_inside_word in self._ends.find(text[::-1], reversed_starts):
            start, end = len(text) - to_end, len(text) - from_end
            if text.endswith("...", 0, start) or (is_inside_word and not text[start - 1 : start].isalnum()):
                found.append((start, end))
        return merged(found)

    def unfinished_from(self, text: str, candidates: Candidates | None = None) -> int:
        """Return where a secret begins that more text could complete; the length of the text if there is none."""
        if candidates is None:
            candidates = self.candidates(text)
        for start, end, _ in self._beginnings.find(text, candidates.get(PART_LENGTH_MIN, [])):
            if end == len(text):
                return start
        for start in range(max(len(text) - PART_LENGTH_MIN, 0), len(text)):
            index = bisect.bisect_left(self._sorted, text[start:])
            if index < len(self._sorted) and self._sorted[index].startswith(text[start:]):
                return start
        return len(text)

    def _whole(self, text: str, candidates: Candidates) -> Iterator[Range]:
        for width, starts in candidates.items():
            reached = 0
            for start in starts:
                for length in self._lengths[width].get(text[start : start + width], ()):
                    end = start + length
                    if reached < end <= len(text) and self._is_secret(text, start, end):
                        reached = end
                        yield start, end

    def _is_secret(self, text: str, start: int, end: int) -> bool:
        if end - start < WORD_BELOW and (text[start - 1 : start].isalnum() or text[end : end + 1].isalnum()):
            return False
        return text[start:end] in self._secrets


class ExtendedSearch(ValueSearch):
    """An index of a few more secrets than another one has, which is much cheaper to build than one of all."""

    def __init__(self, secrets: Iterable[str], base: ValueSearch) -> None:
        super().__init__(secrets)
        self._base = base
        self.length_max = max(self.length_max, base.length_max)

    def candidates(self, text: str) -> Candidates:
        """Return the candidates of both indexes."""
        own, other = super().candidates(text), self._base.candidates(text)
        return {width: sorted({*own.get(width, ()), *other.get(width, ())}) for width in own.keys() | other.keys()}

    def ranges(self, text: str, candidates: Candidates | None = None) -> list[Range]:
        """Return the ranges of both indexes."""
        return merged([*super().ranges(text, candidates), *self._base.ranges(text, candidates)])

    def unfinished_from(self, text: str, candidates: Candidates | None = None) -> int:
        """Return the earlier position of both indexes."""
        return min(super().unfinished_from(text, candidates), self._base.unfinished_from(text, candidates))


class _Beginnings:
    """An index that finds the beginnings of long secrets."""

    def __init__(self, in_order: Iterable[str]) -> None:
        self._by_key: dict[str, list[str]] = defaultdict(list)
        for secret in in_order:
            if len(secret) > PART_LENGTH_MIN:
                self._by_key[secret[:PART_LENGTH_MIN]].append(secret)
        self._length_max = {key: max(map(len, secrets)) for key, secrets in self._by_key.items()}
        self.keys = self._by_key.keys()

    def find(self, text: str, starts: Iterable[int]) -> Iterator[tuple[int, int, bool]]:
        """Yield the start and the end of each beginning, and whether it ends inside a word of its secret."""
        reached = 0
        for start in starts:
            key = text[start : start + PART_LENGTH_MIN]
            if start + PART_LENGTH_MIN <= reached or key not in self._by_key:
                continue
            secrets, rest = self._by_key[key], text[start : start + self._length_max[key]]
            index = bisect.bisect_left(secrets, rest)
            neighbours = secrets[max(index - 1, 0) : index + 1]
            length, secret = max((_common_length(rest, secret), secret) for secret in neighbours)
            reached = start + length
            yield start, reached, length < len(secret) and secret[length - 1 : length + 1].isalnum()


class TextIndex:
    """An index of a few texts, which rules out most secrets without indexing those."""

    def __init__(self, texts: Iterable[str]) -> None:
        self._parts: set[str] = set()
        for text, width in itertools.product(texts, _KEY_WIDTHS):
            self._parts.update(text[start : start + width] for start in range(len(text) - width + 1))

    def may_contain(self, secret: str) -> bool:
        """Return False if ``ValueSearch`` would find neither the secret, nor its beginning or its end."""
        if len(secret) < LENGTH_MIN:
            return False
        return _key_of(secret) in self._parts or secret[-PART_LENGTH_MIN:] in self._parts


def _key_of(secret: str) -> str:
    return next(secret[:width] for width in _KEY_WIDTHS if width <= len(secret))


def _sorted_in_steps(texts: Iterable[str]) -> list[str]:
    """Sort in short runs, because one call of ``sorted`` could hold the GIL for longer than a lease."""
    remaining = iter(texts)
    runs = []
    while run := sorted(itertools.islice(remaining, _SORTED_AT_ONCE_MAX)):
        runs.append(run)
    return list(heapq.merge(*runs))


def _common_length(one: str, other: str) -> int:
    lengths = range(1, min(len(one), len(other)) + 1)
    return bisect.bisect_left(lengths, True, key=lambda length: not one.startswith(other[:length]))


def merged(ranges: Iterable[Range]) -> list[Range]:
    """Return the ranges in order, with those joined that overlap."""
    joined: list[Range] = []
    for start, end in sorted(ranges):
        if joined and start < joined[-1][1]:
            joined[-1] = joined[-1][0], max(end, joined[-1][1])
        else:
            joined.append((start, end))
    return joined


def masked_part(text: str, ranges: list[Range], start: int, end: int) -> str:
    """Return ``text[start:end]`` with a mask for what it has of each range. The ranges must be merged."""
    parts = []
    index = bisect.bisect_right(ranges, start, key=lambda secret: secret[1])
    while start < end and index < len(ranges) and ranges[index][0] < end:
        parts += [text[start : ranges[index][0]], MASK]
        start = ranges[index][1]
        index += 1
    return "".join([*parts, text[start:end]])
