"""Reads the service log of a node page by page, for the commands and the console. The node does the searching."""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final, NamedTuple

from clussvc import api
from clussvc.model.service_log.lines import LogLine, parse_log_lines
from clussvc.plugin.commands.session import Session

if TYPE_CHECKING:
    from clussvc.api.results.history import LogPage

PAGES_MAX: Final = 10_000
"""More than the largest log has. It ends the reading of one that grows faster than it is read."""
_NO_END_MS: Final = 2**53


@dataclass(frozen=True, slots=True, kw_only=True)
class LogFilter:
    """The lines that are wanted. A field that is empty or 0 matches everything."""

    since_ms: int = 0
    until_ms: int = 0
    name: str | None = None
    text: str = ""
    level: str = ""


class NodeLog(NamedTuple):
    """The matching lines of one node, in the order in which it wrote them."""

    lines: list[LogLine]
    is_cut: bool
    """Whether older lines match too."""
    problem: str
    """Why lines may be missing."""
    ahead_ms: int


def read_log(session: Session, node: str, wanted: LogFilter, count: int | None = None) -> NodeLog:
    """Return all matching lines of a node, or the newest ``count``."""
    texts = deque[str](maxlen=None if count is None else count + 1)
    skip, cursor, ahead_ms = 0, "", 0
    problem = "it is too long to be read at once"
    for _ in range(PAGES_MAX):
        page = _read_page(session, node, wanted, skip, cursor, newest=count is not None)
        if "silent" in page:
            problem = page["silent"]
            break
        ahead_ms = page["ahead_ms"]
        if count is not None and page.get("newest"):
            texts.extendleft(page["lines"][::-1][: count + 1 - len(texts)])
        else:
            texts.extend(page["lines"])
        if not page.get("more") or (page.get("newest") and len(texts) == texts.maxlen):
            problem = ""
            break
        cursor = page.get("cursor", "")
        skip += 0 if cursor else len(page["lines"])  # Release 0.5.0 has no cursor.
    is_cut = len(texts) == texts.maxlen
    if is_cut:
        texts.popleft()
    return NodeLog([*parse_log_lines(node, {"lines": texts, "ahead_ms": ahead_ms})], is_cut, problem, ahead_ms)


def _read_page(session: Session, node: str, wanted: LogFilter, skip: int, cursor: str, *, newest: bool) -> LogPage:
    query = api.insight.log(
        node,
        wanted.since_ms,
        wanted.until_ms or _NO_END_MS,
        skip,
        name=wanted.name,
        text=wanted.text,
        level=wanted.level,
        newest=newest,
        cursor=cursor,
    )
    return session.call(query)
