"""Masks the entries of one log as a stream, before anything is searched in them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from clussvc.model.security.redaction import Redactor
from clussvc.model.service_log.resource_logs import LINE_BYTES_MAX, LogEntry
from clussvc.model.user_input.text import readable

BATCH_CHARS: Final = 16 << 10

_Batch = list[tuple[LogEntry, str]]
"""Consecutive entries, each with its readable text."""


def masked_entries(entries: Iterable[LogEntry], redactor: Redactor, *, backwards: bool = False) -> Iterator[LogEntry]:
    """Yield the entries with their texts sanitised, redacted and cut.

    A secret may span several entries, so each batch is masked together with the edges of its neighbours.
    """
    context_chars = max(redactor.search.length_max, 1)
    batches = _batches(entries, max(BATCH_CHARS, context_chars))
    previous: _Batch = []
    batch = next(batches, [])
    while batch:
        following = next(batches, [])
        before = _leading_pieces(reversed(previous), context_chars)[::-1]
        pieces = [*before, *(piece for _, piece in batch), *_leading_pieces(following, context_chars)]
        step = -1 if backwards else 1
        texts = redactor.redact_pieces(pieces[::step], LINE_BYTES_MAX)[::step]
        for (entry, _), text in zip(batch, texts[len(before) :], strict=False):
            yield LogEntry(entry.position, entry.at_ms, entry.kind, text)
        previous, batch = batch, following


def _batches(entries: Iterable[LogEntry], chars_min: int) -> Iterator[_Batch]:
    batch: _Batch = []
    chars = 0
    for entry in entries:
        piece = _piece_of(entry)
        batch.append((entry, piece))
        chars += len(piece) + 1
        if chars >= chars_min:
            yield batch
            batch, chars = [], 0
    if batch:
        yield batch


def _leading_pieces(batch: Iterable[tuple[LogEntry, str]], chars_min: int) -> list[str]:
    pieces = []
    for _, piece in batch:
        if chars_min <= 0:
            break
        pieces.append(piece)
        chars_min -= len(piece)
    return pieces


def _piece_of(entry: LogEntry) -> str:
    """Return the readable text of an entry, with a line break unless the next entry continues its line."""
    is_split = len(entry.text.encode(errors="replace")) >= LINE_BYTES_MAX
    return readable(entry.text.rstrip("\r\n")) + ("" if is_split else "\n")
