"""One page of this node's service log: the node's answer to the topic ``log``.

The question has a period from ``since_ms`` to ``until_ms``. ``text``, ``level`` and ``about`` (names or ids) select
among its lines. With ``cursors``, only these cluster events and the node's own notable lines are selected. The page
begins with the oldest line, or the ``newest``, or at a ``cursor``; ``skip`` leaves out so many lines.

The answer has the ``lines``, oldest first, whether there are ``more``, and the ``cursor`` for those.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from functools import partial
from pathlib import Path
from typing import Any, Final

from clussvc.migrations.sentences.secrets import without_quoted_secrets
from clussvc.model.security.redaction import LogMasker, Redactor
from clussvc.model.service_log.search import ServiceLogSearch
from clussvc.system.service_log.reading import Block, Position, RotatedAway, read_blocks

LOG_CHARS_MAX: Final = 300_000
SEARCHED_BLOCKS_MAX: Final = 128
"""A search answers after 16 MiB, with or without lines, so that no log is too large for the caller's timeout."""

_CURSOR: Final = re.compile(r" cursor=(\d+)(?: (?:happened|logged)=\S+)?$")
_NOTABLE: Final = re.compile(r"\S+ (warning|error|critical|info +(service\.st|node\.admitted|admin\.refused))")


def answer_log(path: Path, redactor: Redactor, question: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return a page of redacted lines.

    Only the masked text decides whether a line is returned and where the page ends, so a filter reveals nothing about
    a masked value.
    """
    # Round the offset to seconds, so that all pages of a long reply cover the same period.
    since_ms, until_ms = (question[name] + round(question["ahead_ms"], -3) for name in ("since_ms", "until_ms"))
    search = ServiceLogSearch(question.get("text", ""), question.get("level", ""), question.get("about", ()))
    newest = question.get("newest", False)
    start = Position.decoded(question["cursor"]) if question.get("cursor") else None
    blocks = read_blocks(path, since_ms, until_ms, fragments=search.fragments, start=start, backwards=newest)
    if question.get("cursors") is not None:
        blocks = _notable(blocks, question["cursors"])
    masker = LogMasker(redactor, partial(without_quoted_secrets, marked=redactor.names))
    try:
        lines, rest = _read_page(blocks, search, masker, 0 if start else question.get("skip", 0))
    except RotatedAway:
        return {"silent": "its log was rotated while it was being read"}
    page = {"lines": lines[::-1] if newest else lines, "more": rest is not None, "redacted": True}
    return {**page, "cursor": rest.encoded() if rest else ""}


def _read_page(
    blocks: Iterable[Block], search: ServiceLogSearch, masker: LogMasker, skip: int
) -> tuple[list[str], Position | None]:
    """Return the masked lines of a page, and where the next page begins if there is one."""
    may_end_early = search.is_selective and not skip
    lines: list[str] = []
    room = LOG_CHARS_MAX
    for count, block in enumerate(blocks):
        if may_end_early and count == SEARCHED_BLOCKS_MAX:
            return lines, block.start
        for position, line in block.lines:
            if skip and not search.is_selective:
                skip -= 1
                continue
            if not search.may_match(line):
                continue
            masked = masker.line(line)
            if not search.matches(masked):
                continue
            if skip:
                skip -= 1
                continue
            room -= len(masked)
            if room < 0 and lines:
                return lines, position
            lines.append(masked)
    return lines, None


def _notable(blocks: Iterable[Block], cursors: Collection[int]) -> Iterator[Block]:
    for block in blocks:
        yield Block(block.start, [(position, line) for position, line in block.lines if _is_notable(line, cursors)])


def _is_notable(line: str, cursors: Collection[int]) -> bool:
    event = _CURSOR.search(line[-80:])
    return int(event[1]) in cursors if event else bool(_NOTABLE.match(line))
