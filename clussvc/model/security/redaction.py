"""Redaction (secret masking): removes secrets from messages, log lines and program output.

A secret is found in two ways. *By pattern* means by its position in a URL or a command line.
*By value* means by comparison with the secrets that the cluster knows. Text that a caller with a lower role can choose
must only be redacted by pattern. Otherwise the caller could submit a guessed secret and see from the mask that the
guess is right.
"""

from __future__ import annotations

import bisect
import itertools
import json
import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import lru_cache
from typing import Any, Final
from urllib.parse import quote, quote_plus, unquote

from clussvc.model.facts.fact import masked_fact, quoted_values
from clussvc.model.messages import quoted
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.security.api_tokens import TOKEN_PATTERN
from clussvc.model.security.file_secrets import passwords_in, texts_of_file
from clussvc.model.security.secrets import MASK, embedded_secrets, hint_positions, masked_text, spans_in
from clussvc.model.security.value_search import (
    LENGTH_MIN,
    WORD_BELOW,
    ExtendedSearch,
    Range,
    TextIndex,
    ValueSearch,
    masked_part,
    merged,
)
from clussvc.model.user_input.config_files import SECRET_FILES
from clussvc.model.user_input.programs import SECRET_ENVIRONMENT

USER_TEXT: Final = "user_text"
"""The field that marks a log line which quotes a caller, and which is therefore not redacted by value."""
PATTERN_CONTEXT: Final = 1_000
"""How far on each side of a cut secrets are searched by pattern."""
CLEAN_TEXTS_MAX: Final = 1_024
CLEAN_LENGTH_MAX: Final = 300
"""Limits of the cache of texts in which no pattern matched. Names and reasons recur in line after line, and an event is
redacted both for the service log and for the history.
"""
ADDED_FACTOR: Final = 4
"""An index of n values is built again once more than the square root of this many times n have been added."""
LOG_FIELDS_MAX: Final = 8_192
"""Limit of the cache of redacted fields. Most fields of the service log recur in line after line."""

_NEVER_ESCAPED: Final = re.compile(r"[A-Za-z0-9_.-]+")
_DATABASE_URL: Final = re.compile(r"\b(?:postgres(?:ql)?|mysql|mariadb)://[^/\s]*/[\w-]+\Z")
"""A URL that ends in the name of a database. The end of any other may be a token."""
_LOG_FIELD: Final = re.compile(r'(?<= )(\w+)=("(?:[^"\\]++|\\.)*+"|\S+)')
STRUCTURAL_FIELDS: Final = frozenset({"at", "level", "event", "cursor", "event_id", "happened", "logged", "pid"})
"""Fields of a log line that programs read and that never hold a secret."""


class Redactor:
    """Redacts by pattern and by the given ``values``. ``names`` lists the properties that are marked secret."""

    def __init__(self, values: Iterable[str] = (), names: Iterable[str] = ()) -> None:
        self.values = frozenset(values)
        self.names = frozenset(each.casefold() for each in names)
        self._search: ValueSearch | None = None
        self._base: Redactor | None = None
        """A redactor for most of the values, whose index is used again."""
        self._clean: set[str] = set()

    def with_values(self, values: frozenset[str]) -> Redactor:
        """Return a redactor for other values. Adding n secrets one by one does not build n whole indexes."""
        successor = Redactor(values, self.names)
        base = self._base or self
        added = len(values) - len(base.values)
        if base._search is not None and added * added <= ADDED_FACTOR * len(base.values) and base.values < values:
            successor._base = base
        return successor

    @property
    def search(self) -> ValueSearch:
        """The index of the values in all their spellings."""
        return self._search or self.build_index()

    def build_index(self) -> ValueSearch:
        """Build ``search`` now, unless that was done. Otherwise its first use does."""
        if self._search is None:
            base = self._base
            values = self.values if base is None else self.values - base.values
            secrets = (value for value in values if len(value) >= LENGTH_MIN)
            variants = (variant for secret in secrets for variant in _variants_of(secret))
            self._search = ValueSearch(variants) if base is None else ExtendedSearch(variants, base.search)
        return self._search

    def by_pattern(self, text: str) -> str:
        """Mask the secrets that are recognisable by their position in the text."""
        if text in self._clean:
            return text
        masked = TOKEN_PATTERN.sub(MASK, masked_text(text))
        if masked == text and len(text) <= CLEAN_LENGTH_MAX:
            if len(self._clean) >= CLEAN_TEXTS_MAX:
                self._clean.clear()
            self._clean.add(text)
        return masked

    def redact(self, text: str) -> str:
        """Mask secrets both by value and by pattern. A fact keeps its code, and its fields are masked too.

        A fact's own wording is not masked by value: its readers know it, so the mask would reveal the secret.
        """
        return masked_fact(text, lambda plain: self.by_pattern(self._by_value_within(text, plain)), MASK)

    def _by_value_within(self, whole: str, part: str) -> str:
        """Mask the known secrets in a text, or in a part of a fact, except in the wording of the fact."""
        secrets = self.search.ranges(part) if self.values else []
        values = quoted_values(whole) if secrets else None
        if values is not None:
            secrets = [secret for secret in secrets if any(_overlaps(part, secret, value) for value in values)]
        return masked_part(part, secrets, 0, len(part)) if secrets else part

    def redact_nested(self, value: Any) -> Any:
        """Redact a text, or nested lists and mappings of texts."""
        if isinstance(value, Mapping):
            return {key: self.redact_nested(each) for key, each in value.items()}
        if isinstance(value, list | tuple):
            return [self.redact_nested(each) for each in value]
        return self.redact(value) if isinstance(value, str) else value

    def by_value(self, text: str) -> str:
        """Mask the known secrets, even where they are quoted, URL-encoded or truncated."""
        if not self.values:
            return text
        secrets = self.search.ranges(text)
        return masked_part(text, secrets, 0, len(text)) if secrets else text

    def excerpt(self, text: str, start: int, end: int) -> str:
        """Return ``text[start:end]``, masking only the secrets that could no longer be recognised after these cuts."""
        secrets: list[Range] = []
        for cut in (cut for cut in (start, end) if 0 < cut < len(text)):
            offset = max(cut - self.search.length_max, 0)
            nearby = self.search.ranges(text[offset : cut + self.search.length_max])
            secrets += [(offset + first, offset + last) for first, last in nearby if first < cut - offset < last]
            secrets += _by_pattern_near(text, cut)
        return masked_part(text, merged(secrets), start, end)

    def redact_pieces(self, pieces: Sequence[str], length_max: int) -> list[str]:
        """Redact consecutive pieces of one text, in each piece that has a part of a secret, and cut each to a length.

        A piece that ends a line includes its line break, which the result lacks. The text is searched once as a whole,
        and only the pieces in which that finds a trace of a secret are searched again by themselves.
        """
        text = "".join(pieces)
        cuts = [0, *itertools.accumulate(map(len, pieces))]
        candidates = self.search.candidates(text)
        secrets = self.search.ranges(text, candidates)
        for cut in cuts[1:-1]:
            if text[cut - 1 : cut] != "\n":
                secrets += _by_pattern_near(text, cut)
        if pieces and not pieces[-1].endswith("\n"):
            unfinished_from = self.search.unfinished_from(text, candidates)
            if len(text) - unfinished_from >= LENGTH_MIN:
                secrets.append((unfinished_from, len(text)))
        secrets = merged(secrets)
        traces = [*secrets, *((start, start + 1) for starts in candidates.values() for start in starts)]
        suspects = _pieces_touched(cuts, traces)
        hints = [*hint_positions(text), *(token.start() for token in TOKEN_PATTERN.finditer(text))]
        hinted = {bisect.bisect_right(cuts, position) - 1 for position in hints}
        shown = []
        for number, piece in enumerate(pieces):
            if number in suspects or len(piece) > length_max:
                masked = masked_part(text, secrets, cuts[number], cuts[number + 1]).removesuffix("\n")
                shown.append(self.redact(self.excerpt(masked, 0, length_max)))
            elif number in hinted:
                shown.append(self.by_pattern(piece.removesuffix("\n")))
            else:
                shown.append(piece.removesuffix("\n"))
        return shown


class LogMasker:
    """Redacts lines of the service log, keeping them well-formed. ``first`` is applied to each text before that."""

    def __init__(self, redactor: Redactor, first: Callable[[str], str] = str) -> None:
        self._redactor, self._first = redactor, first
        self._masked_field = lru_cache(maxsize=LOG_FIELDS_MAX)(self._mask_field)

    def line(self, line: str) -> str:
        """Return the line without secrets."""
        quotes_caller = f" {USER_TEXT}=True" in line
        if line.endswith("..."):  # The last field of a line that was cut off has no closing quote.
            return self._mask(line, quotes_caller)
        return _LOG_FIELD.sub(lambda field: self._masked_field(field[0], quotes_caller), line)

    def _mask_field(self, field: str, quotes_caller: bool) -> str:
        name, _, written = field.partition("=")
        if name in STRUCTURAL_FIELDS:
            return field
        try:
            text = json.loads(written) if written.startswith('"') else written
        except ValueError:
            text = written
        masked = self._mask(text, quotes_caller)
        return field if masked == text else f"{name}={json.dumps(masked, ensure_ascii=not masked.isprintable())}"

    def _mask(self, text: str, quotes_caller: bool) -> str:
        redact = self._redactor.by_pattern if quotes_caller else self._redactor.redact
        return redact(self._first(text))


def _overlaps(text: str, secret: Range, value: str) -> bool:
    """Return whether an occurrence of the value shares a character with that range of the text."""
    start, end = secret
    return text.find(value, max(start - len(value) + 1, 0), end + len(value) - 1) >= 0


def _pieces_touched(cuts: Sequence[int], ranges: Iterable[Range]) -> set[int]:
    """Return the numbers of the pieces between these cuts that have a part of one of the ranges."""
    numbers: set[int] = set()
    for start, end in ranges:
        numbers.update(range(bisect.bisect_right(cuts, start) - 1, bisect.bisect_left(cuts, end)))
    return numbers


def without_quoted_values(problem: str, secrets: Iterable[PropertyValue]) -> str:
    """Mask these values where the objection to a property quotes them, however short they are."""
    masked = str(problem)
    for value in secrets:
        if isinstance(value, int):
            masked = re.sub(rf"(?<![\w.]){value}(?!\w|\.[\d.])", repr(MASK), masked)
        elif value:
            masked = masked.replace(repr(value), repr(MASK)).replace(quoted(value), repr(MASK))
    return problem if masked == problem else masked


def without_secrets(text: str, secrets: Iterable[str] = ()) -> str:
    """Mask these values, and the secrets that are recognisable by their position in the text."""
    return Redactor(secrets).redact(text)


def secrets_quoted_in(texts: Iterable[str], secrets: Iterable[str]) -> Iterator[str]:
    """Yield the secrets that one of these texts may contain, in any spelling."""
    index = TextIndex(texts)
    for secret in secrets:
        if any(map(index.may_contain, _variants_of(secret))):
            yield secret


def _by_pattern_near(text: str, cut: int) -> list[Range]:
    offset = max(cut - PATTERN_CONTEXT, 0)
    nearby = text[offset : cut + PATTERN_CONTEXT]
    found = [(span.start, span.end) for span in spans_in(nearby)]
    found += [token.span() for token in TOKEN_PATTERN.finditer(nearby)]
    # A mask that is longer than its secret would make the text too long, and so move the cut.
    return [(offset + start, offset + end) for start, end in found if end - start >= len(MASK)]


def texts_of_property(name: str, value: PropertyValue, *, is_secret: bool) -> Iterator[str]:
    """Yield the texts to search for because of a property. ``is_secret`` means that its whole value is secret."""
    items = value if isinstance(value, tuple) else (str(value),)
    if name == SECRET_FILES:
        for item in items:
            yield from _texts_of_file_item(item)
    elif name == SECRET_ENVIRONMENT:
        for item in items:
            yield from _texts_of_variable(item, is_secret=True)
    elif name == "Environment" and isinstance(value, tuple):
        for item in items:
            yield from _texts_of_variable(item, is_secret=is_secret)
    else:
        yield from texts_of_secret(value) if is_secret else embedded_secrets(value)


def _texts_of_variable(item: str, *, is_secret: bool) -> Iterator[str]:
    """Yield the texts of ``NAME=VALUE``. Unlike on a command line, the value does not end at a space.

    Masking its first word wherever that occurs would reveal the word.
    """
    value = item.partition("=")[2]
    first_word, _, rest = value.partition(" ")
    for text in texts_of_secret(item) if is_secret else embedded_secrets(item):
        if text != first_word or not rest.strip():
            yield text
    if is_secret:
        yield from texts_of_secret(value, is_assigned=True)


def texts_of_any_value(text: str) -> Iterator[str]:
    """Yield the texts to search for if it is unknown of which property this is a value or an item."""
    yield from texts_of_property(SECRET_ENVIRONMENT, text, is_secret=True)
    yield from embedded_secrets(text)
    if "\n" in text:
        yield from _texts_of_file_item(text)


def texts_of_secret(value: PropertyValue, *, is_assigned: bool = False) -> Iterator[str]:
    """Yield the texts to search for when this whole value is secret. Programs may print only a part of it.

    ``is_assigned`` means that the value has already been separated from its name.
    """
    for text in value if isinstance(value, tuple) else (str(value),):
        yield text
        parts = [text.rpartition(":")[2], "" if is_assigned else text.partition("=")[2]]
        if "://" in text:
            parts = [] if _DATABASE_URL.search(text) else [text.rpartition("/")[2]]
        parts += map(str.strip, text.splitlines())
        yield from (part for part in parts if len(part) >= WORD_BELOW)
        if "\n" in text or text.startswith(("{", "<")):
            yield from _passwords_of_document(text)
    yield from embedded_secrets(value)


@lru_cache(maxsize=1_024)
def _texts_of_file_item(item: str) -> frozenset[str]:
    _, line_break, content = item.partition("\n")
    return frozenset(texts_of_file(content if line_break else item))


@lru_cache(maxsize=1_024)
def _passwords_of_document(text: str) -> frozenset[str]:
    return frozenset(passwords_in(text))


@lru_cache(maxsize=16_384)
def _variants_of(secret: str) -> frozenset[str]:
    """Return the ways in which a program may print a secret, and in which our own messages may reformat it."""
    if len(secret) >= LENGTH_MIN and _NEVER_ESCAPED.fullmatch(secret):
        return frozenset({secret})
    variants = {secret, json.dumps(secret)[1:-1], json.dumps(secret, ensure_ascii=False)[1:-1], repr(secret)[1:-1]}
    variants |= {quote(secret, safe="", errors="replace"), unquote(secret), secret.replace("'", "'\\''")}
    variants |= {quote(secret, errors="replace"), quote_plus(secret, errors="replace")}
    variants |= {ascii(secret)[1:-1], repr(secret.encode(errors="replace"))[2:-1]}
    variants |= {" ".join(secret.split()), secret.replace("\r\n", "\n")}
    return frozenset(each for each in variants if len(each) >= LENGTH_MIN)
