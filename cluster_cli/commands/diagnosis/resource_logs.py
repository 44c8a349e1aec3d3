"""``cluster resource logs``: prints the logs of a resource or group page by page, and follows them."""

from __future__ import annotations

import json
import select
import sys
from collections import deque
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import lru_cache
from itertools import chain
from typing import Any, Final, NamedTuple

from clussvc import api
from clussvc.model.errors import ClusterError
from clussvc.plugin.commands.output import screen
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import Session, UsageError
from cluster_cli.inputs.periods import check_period
from cluster_cli.output import render

FOLLOW_LINES: Final = 20
"""With how many old lines --follow begins by default."""
POLL_MS: Final = 500
INTERRUPTED: Final = 130
_CONNECTION_ERRORS: Final = ("service-not-running", "cannot-connect", "connection-lost")
_utc: Final = lru_cache(maxsize=1)(render.utc)
"""The lines that a program writes at once have the same time."""

Line = Mapping[str, Any]


class OutputFilter(NamedTuple):
    """The lines that are wanted. A time of 0 is no limit."""

    name: str
    node: str | None
    since_ms: int
    until_ms: int
    text: str
    group: bool = False


def show(session: Session, wanted: OutputFilter, follow: bool, count: int | None) -> Screen:
    """Run the command. Text is printed as it arrives, so the screen has only the data."""
    check_period(session, wanted.since_ms, wanted.until_ms)
    if follow and wanted.until_ms:
        raise UsageError(f"{session.option('until')} cannot be combined with {session.option('follow')}.")
    if follow:
        session.require_terminal()
    if follow and count is None and not wanted.since_ms:
        count = FOLLOW_LINES
    reader = _Reader(session, wanted, count)
    try:
        pages = reader.pages_so_far()
        if count is not None:
            pages = iter([deque(chain.from_iterable(pages), maxlen=count)])
        if session.json and not follow:
            lines = [*chain.from_iterable(pages)]
            return Screen(text="", data={"lines": lines, "missing": reader.missing, "cursor": reader.cursor})
        has_lines = _print(session, pages)
        while follow:
            _pause()
            _print(session, reader.new_pages())
    except KeyboardInterrupt:
        raise SystemExit(INTERRUPTED) from None
    if not has_lines and count != 0:
        period = " in that time" if wanted.since_ms or wanted.until_ms else ""
        session.note(f"{wanted.name} has no {'such ' if wanted.text else ''}log lines{period}.")
    return Screen(text="", data=None)


class _Reader:
    """Requests pages, and warns once about each node whose lines are missing."""

    def __init__(self, session: Session, wanted: OutputFilter, count: int | None) -> None:
        self._session, self._wanted, self._count = session, wanted, count
        self._is_connected = True
        self.cursor = ""
        self.missing: dict[str, str] = {}

    def pages_so_far(self) -> Iterator[Sequence[Line]]:
        """Yield the lines up to now. A resource that logs faster than they are read cannot prolong that."""
        page = self._next_page()
        began_ms = page["at_ms"]
        yield page["lines"]
        while page["more"] and all(line["at_ms"] <= began_ms for line in page["lines"][-1:]):
            page = self._next_page()
            yield page["lines"]

    def new_pages(self) -> Iterator[Sequence[Line]]:
        """Like ``pages_so_far``, but tolerate that the answering node is away."""
        try:
            yield from self.pages_so_far()
            self._is_connected = True
        except ClusterError as error:
            if error.code not in _CONNECTION_ERRORS:
                raise
            if self._is_connected:
                self._session.print_warning(f"Warning: {error.message.rstrip('.')}. Trying again...")
            self._is_connected = False

    def _next_page(self) -> Mapping[str, Any]:
        name, node, since_ms, until_ms, text, group = self._wanted
        request = api.resource.logs(name, node, since_ms, self._count, self.cursor, group, until_ms, text)
        page = self._session.call(request)
        for node, reason in page["missing"].items():
            if node not in self.missing:
                self._session.print_warning(f"Warning: Lines from {node} are missing: {reason}.")
        self.cursor, self.missing = page["cursor"], page["missing"]
        return page


def _print(session: Session, pages: Iterable[Sequence[Line]]) -> bool:
    """Print the lines, and return whether there were any."""
    has_lines = False
    for lines in filter(None, pages):
        print("\n".join(map(json.dumps if session.json else _format, lines)), flush=True)
        has_lines = True
    return has_lines


def _format(line: Line) -> str:
    kind = ":" if line["kind"] == "output" else f" [{line['kind']}]"
    text = line["text"].expandtabs()
    return screen.printable(f"{_utc(line['at_ms'])} {line['node']} {line['resource']}{kind} {text}")


def _pause() -> None:
    """Wait for the next request. Raises BrokenPipeError if the reader of the output, such as head, has exited."""
    poller = select.poll()
    poller.register(sys.stdout, select.POLLERR)
    if poller.poll(POLL_MS):
        raise BrokenPipeError
