"""``cluster events /availability``: the uptime and downtime of each group over a period."""

from __future__ import annotations

import csv
import io
import math
from collections.abc import Mapping, Sequence
from typing import Any, Final

from clussvc import api
from clussvc.model.service_log.lines import format_duration, format_time
from cluster_cli import render
from cluster_cli.render import Column, Screen, Table
from cluster_cli.session import CommandFailed, Session

FIGURES: Final = ("Available", "Unplanned", "Planned", "Outages", "Longest", "Observed")
TABLE: Final = Table(
    columns=(Column(header="Group", width=19), *(Column(header=each, width=9, align_right=True) for each in FIGURES))
)


def show(session: Session, only: Mapping[str, Any], *, as_csv: bool) -> Screen:
    """Show the availability of the groups and in the period that the event filter ``only`` selects."""
    version = session.call(api.cluster.version())
    if version.get("level_max", 0) < 2:
        message = "The answering node runs an earlier release, which does not report availability."
        raise CommandFailed(50, message, "not-supported")
    period = only.get("since_ms", 0), only.get("until_ms", 0)
    data = session.call(api.insight.availability(*period, only.get("object", "")))
    for note in data["notes"]:
        session.note(note)
    if as_csv:
        return Screen(text=_as_csv(data["groups"]), data=data)
    title = f"Availability from {format_time(data['since_ms'])} to {format_time(data['until_ms'])}:"
    lines = list(TABLE.lines(map(_row, data["groups"])))
    if data["until_ms"] == data.get("at_ms") and (down := [each for each in data["groups"] if each["down_now"]]):
        state = "Down now, unless other nodes have quorum" if down[0]["unconfirmed_ms"] else "Down now"
        lines += ["", render.printable(f"{state}: {', '.join(each['name'] for each in down)}")]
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
