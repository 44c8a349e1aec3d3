"""``cluster events``: the event history."""

from __future__ import annotations

import csv
import io
import itertools
import json
from collections.abc import Iterable, Iterator, Mapping
from typing import TYPE_CHECKING, Any, Final

from clussvc import api
from clussvc.admin.client import POLL_EVENTS_MAX
from clussvc.api.support.row_facts import with_text_facts
from clussvc.model.records import Selection
from clussvc.model.reports import LEVELS
from clussvc.plugin.commands.declaration import flag, option, query, together
from clussvc.plugin.commands.kinds import TIME, Choice, Number, Word
from clussvc.plugin.commands.output import screen
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import Session, UsageError
from cluster_cli.inputs.event_search import EventSearch, newest_events
from cluster_cli.output import render

if TYPE_CHECKING:
    from clussvc.api.results.history import Events, PolledEvents

EVENTS_SHOWN: Final = 50
EVENTS_MAX: Final = 100_000
"""As many as the history keeps."""
LIMIT: Final = Number("count", 1, EVENTS_MAX)
LEVEL: Final = Choice(*LEVELS)
CURSOR: Final = Number("event")
COLUMNS: Final = ("event_id", "severity", "name", "object", "node", "who", "reason", "message")
_LINE: Final = "{:>9}  {:<23}  {:>5}  {:<5}  {}"

PERIOD: Final = together(
    option(
        "--since", TIME, "From this time on: 2026-12-31, '2026-12-31 23:59' (UTC), or an age such as 2h.", "since_ms"
    ),
    option("--until", TIME, "Up to this time. A date means 00:00, so that day is excluded.", "until_ms"),
)
CSV: Final = flag("--csv", "Print CSV for a spreadsheet.", "as_csv")


@query("events list")
@PERIOD
@option("--object", Word("object"), "Only events about this group, resource, node or other object.")
@option("--by", Word("person"), "Only changes made by this administrator.", "who")
@option("--kind", Word("kind"), "Only events of this kind (group) or name (group.moved).")
@option("--level", LEVEL, "Only events of at least this level: warning shows warnings and errors.")
@option("--search", Word("words"), "Only events whose name and message contain all these words.", "text")
@option("--limit", LIMIT, "At most this many; 50 by default, and all with --csv.", "-n")
@option("--after", CURSOR, "Only events after this one.")
@flag("--follow", "Keep printing new events until interrupted.", "-f")
@CSV
def list_(
    session: Session,
    limit: int | None,
    after: int | None,
    follow: bool,
    as_csv: bool,
    text: str | None,
    **filters: Any,
) -> Screen:
    """List events.

    EVENT is the number that 'config undo' and --after take. ID is the same for all events of a kind, as in Windows.
    """
    if as_csv and follow:
        raise UsageError("--csv cannot be combined with --follow.")
    only = {name: value for name, value in filters.items() if value}
    search = EventSearch(Selection(**only), text or "")
    answer = _read(session, limit or (EVENTS_MAX if as_csv else EVENTS_SHOWN), after, search)
    events = answer["events"]
    cursor = answer["cursor"]
    for note in answer.get("notes", ()):
        if follow:
            session.print_warning(f"Warning: {note}")
        else:
            session.note(note)
    if not events and (only or text or after is not None):
        from cluster_cli.inputs.event_filters import explain_no_match

        explain_no_match(session, only, follow=follow)
    if follow:
        session.require_terminal()
        new_events = (event for event in session.client.follow(cursor, only=only) if search.matching([event]))
        endless = itertools.chain(events, new_events)
        as_json = (json.dumps(event, ensure_ascii=False) for event in endless)
        for line in as_json if session.json else _lines(session, endless):
            print(line, flush=True)
    lines = [*_lines(session, events), *([] if session.linux else ["", f"Cursor: {cursor}"])]
    data = {key: value for key, value in answer.items() if key in ("events", "cursor", "missing", "notes")}
    return Screen(text=format_csv(events) if as_csv else "\n".join(lines), data=data)


def _read(session: Session, limit: int, after: int | None, search: EventSearch) -> Events:
    """Return the newest events or those after a cursor, and the next cursor."""
    # 'cluster events' is valid in both syntaxes, and so is this spelling of the options.
    if after is not None:
        page = _poll(session, limit, after, search)
        cursor = page["cursor"]
        if len(page["events"]) == limit and _poll(session, 1, cursor, search)["events"]:
            session.note(f"The list ends at the limit of {limit}. Continue with --after={cursor}.")
        elif any(cursor <= period["before"] for period in page.get("missing", ())):
            session.note(f"The search stopped at the missing events. Continue with --after={cursor}.")
        return page
    answer, is_cut = newest_events(session, search, limit)
    if is_cut:
        remedy = f"Raise it, up to --limit={EVENTS_MAX}, or read from the oldest with --after=0."
        session.note(f"The list shows only the newest events, up to the limit of {limit}. {remedy}")
    return answer


def _poll(session: Session, limit: int, after: int, search: EventSearch) -> PolledEvents:
    """Return the events after a cursor. Later pages are read until there are enough matches."""
    count = min(limit, POLL_EVENTS_MAX)
    answer = page = _poll_page(session, count, after, search.only)
    events = search.matching(page["events"])
    while len(page["events"]) == count and len(events) < limit:
        count = POLL_EVENTS_MAX
        page = _poll_page(session, count, page["cursor"], search.only)
        events += search.matching(page["events"])
    cursor = events[limit - 1]["cursor"] if events[limit:] else page["cursor"]
    return {**answer, **page, "events": events[:limit], "cursor": cursor}


def _poll_page(session: Session, limit: int, after: int, only: Selection) -> PolledEvents:
    """Return one page of events. A poll ends at a gap in the history, so an empty one is continued."""
    page = session.call(api.event_stream.poll(after, limit, 0, only=only))
    gaps_end = max((period["before"] for period in page.get("missing", ())), default=0)
    while not page["events"] and after < page["cursor"] <= gaps_end:
        after = page["cursor"]
        following = session.call(api.event_stream.poll(after, limit, 0, only=only))
        page["events"] = following["events"]
        page["cursor"] = following["cursor"]
    return page


def _lines(session: Session, events: Iterable[Mapping[str, Any]]) -> Iterator[str]:
    for position, event in enumerate(events):
        if session.linux and not position:
            yield _LINE.format("EVENT", "TIME (UTC)", "ID", "LEVEL", "MESSAGE")
        yield _numbered_line(event) if session.linux else render.event_line(event)


def _numbered_line(event: Mapping[str, Any]) -> str:
    """Format an event with its number, and the values of common properties with their units."""
    line = screen.printable(_with_units(event) if event.get("changes") else event["message"]).replace("\n", " ")
    level = "ERROR" if event["severity"] == "error" else event["severity"][:4].upper()
    return _LINE.format(event["cursor"], render.utc(event["at_ms"]), event["event_id"] or "-", level, line)


def _with_units(event: Mapping[str, Any]) -> str:
    from clussvc.model.facts.changes.audit import Signed
    from clussvc.model.facts.changes.objects import ValueSet, with_values

    common = {change["name"] for change in event["changes"]}  # A private property has a prefix there.

    def in_units(value: ValueSet) -> ValueSet:
        is_number = isinstance(value.old, int) and isinstance(value.new, int)
        return value.with_fields(in_units=True) if is_number and value.name in common else value

    stored = with_text_facts(event)["message"]
    message = with_values(stored, in_units)
    signature = event.get("facts", {}).get("signature")
    return Signed(event=message, **signature["fields"]) if signature and message is not stored else message


def format_csv(events: Iterable[Mapping[str, Any]]) -> str:
    """Format events as CSV. A cell that a spreadsheet would take for a formula is escaped."""
    rows = [
        ("utc", *COLUMNS),
        *((render.utc(one["at_ms"]), *(str(one.get(key, "")) for key in COLUMNS)) for one in events),
    ]
    with io.StringIO() as text:
        writer = csv.writer(text, quoting=csv.QUOTE_ALL, lineterminator="\n")
        writer.writerows(map(render.csv_cell, row) for row in rows)
        return text.getvalue().rstrip("\n")
