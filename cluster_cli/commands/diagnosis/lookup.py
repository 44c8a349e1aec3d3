"""``cluster lookup``: the meanings of the codes and names that the cluster reports."""

from __future__ import annotations

import fnmatch
from collections.abc import Iterator
from typing import NamedTuple

from clussvc.diagnostics import problem_codes
from clussvc.model.service_log import event_names
from clussvc.model.win32 import Win32
from clussvc.plugin.commands.declaration import argument, query
from clussvc.plugin.commands.kinds import TEXT
from clussvc.plugin.commands.output import layout
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import CommandFailed, Session
from cluster_cli import exit_codes


class _Entry(NamedTuple):
    kind: str
    name: str
    number: int | None
    meaning: str

    def matches(self, pattern: str) -> bool:
        return fnmatch.fnmatchcase(self.name, pattern) or (self.number is not None and pattern == str(self.number))


@query("lookup")
@argument("pattern", TEXT, required=False)
def lookup(session: Session, pattern: str | None) -> Screen:
    """Show the meaning of a problem code, an event name or number, or an exit code.

    PATTERN may contain wildcards. The command needs no running cluster.
    """
    entries = [entry for entry in _entries() if entry.matches((pattern or "*").casefold())]
    if not entries:
        message = f"No problem code, event or exit code matches {pattern!r}; 'cluster lookup' lists them all."
        raise CommandFailed(Win32.NOT_FOUND, message, "code-not-found")
    lines = layout.table(("KIND", "NAME", "NUMBER", "MEANING"), [_cells(entry) for entry in entries], session.paint)
    return Screen(text="\n".join(lines), data=[entry._asdict() for entry in entries])


def _cells(entry: _Entry) -> tuple[str, ...]:
    return entry.kind, entry.name, "" if entry.number is None else str(entry.number), entry.meaning


def _entries() -> Iterator[_Entry]:
    for codes, meaning in problem_codes.ALL.items():
        for code in codes.split():
            yield _Entry("problem", code, None, meaning)
    for names, meaning in event_names.ALL.items():
        for name in names.split():
            yield _Entry("event", name, event_names.NUMBERS.get(name), meaning)
    for exit_code, meaning in exit_codes.MEANINGS.items():
        yield _Entry("exit code", "", exit_code.value, meaning)
    for status, meaning in exit_codes.STATUS_MEANINGS.items():
        yield _Entry("cluster.exe status", "", status, meaning)
