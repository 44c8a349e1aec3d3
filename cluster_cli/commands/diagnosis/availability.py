"""``cluster availability``: the uptime and downtime of each group over a period."""

from __future__ import annotations

import csv
import io
import math
from collections.abc import Mapping, Sequence
from typing import Any, Final

from clussvc import api
from clussvc.model.service_log.lines import format_duration, format_time
from clussvc.plugin.commands.declaration import argument, option, query
from clussvc.plugin.commands.kinds import GROUP, Word
from clussvc.plugin.commands.output import screen
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import Session
from cluster_cli.commands.diagnosis import events
from cluster_cli.output import render
from cluster_cli.output.render import Column, Table

FIGURES: Final = ("Available", "Unplanned", "Planned", "Outages", "Longest", "Observed")
TABLE: Final = Table(
    columns=(Column(header="Group", width=19), *(Column(header=each, width=9, align_right=True) for each in FIGURES))
)


@query("availability show")
@argument("group", GROUP, required=False)
@events.PERIOD
@option("--object", Word("object"), "Only the group with this name, or with a resource of this name.", "object_")
@events.CSV
def show(
    session: Session,
    group: str | None,
    since_ms: int | None,
    until_ms: int | None,
    as_csv: bool,
    object_: str | None = None,
) -> Screen:
    """Show the availability of all groups or of one.

    Without --since, the period is the last 30 days.
    """
    data = session.call(api.insight.availability(since_ms or 0, until_ms or 0, group or "", object_ or ""))
    for note in data["notes"]:
        session.note(note)
    if as_csv:
        return Screen(text=_as_csv(data["groups"]), data=data)
    title = f"Availability from {format_time(data['since_ms'])} to {format_time(data['until_ms'])}:"
    lines = list(TABLE.lines(map(_row, data["groups"])))
    if data["until_ms"] == data.get("at_ms") and (down := [each for each in data["groups"] if each["down_now"]]):
        state = "Down now, unless other nodes have quorum" if down[0]["unconfirmed_ms"] else "Down now"
        lines += ["", screen.printable(f"{state}: {', '.join(each['name'] for each in down)}")]
    return Screen(text=render.titled(title, lines), data=data)


def _row(group: Mapping[str, Any]) -> tuple[object, ...]:
    # Round down, so that a group with any downtime never shows 100 %.
    percent = "-" if group["percent"] is None else f"{math.floor(group['percent'] * 1_000) / 1_000:.3f} %"
    unplanned, planned, longest, covered = (
        format_duration(group[key]) if group[key] else "-"
        for key in ("unplanned_ms", "planned_ms", "longest_ms", "covered_ms")
    )
    unplanned = f">{unplanned}" if group["at_least"] and group["unplanned_ms"] else unplanned
    if group.get("unconfirmed_ms"):
        percent, unplanned = f">{percent}", f"<{unplanned.removeprefix('>')}"
    return group["name"], percent, unplanned, planned, group["outages"], longest, covered


def _as_csv(groups: Sequence[Mapping[str, Any]]) -> str:
    with io.StringIO() as text:
        writer = csv.writer(text, quoting=csv.QUOTE_ALL, lineterminator="\n")
        writer.writerows(list(each) for each in groups[:1])
        writer.writerows({**each, "name": render.csv_cell(each["name"])}.values() for each in groups)
        return text.getvalue().rstrip("\n")
