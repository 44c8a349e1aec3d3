"""``cluster events ...``, ``cluster log ...`` and ``cluster availability ...``"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

import click

from clussvc.model.user_input import units
from cluster_cli import render
from cluster_cli.render import Screen
from cluster_cli.verbs.call import Call
from cluster_cli.verbs.parameters import FILE, GROUP, NODE, TIME, Amount, Subject, Word, argument, flag, option

events: Final = Subject("events", "Show the event history (audit trail).")
log: Final = Subject("log", "Read and collect the service logs of all nodes.")
availability: Final = Subject("availability", "Show uptime and outages.")

_SINCE: Final = option(
    "--since", TIME, "From this time on: 2026-12-31, '2026-12-31 23:59' (UTC), or an age such as 2h."
)
_UNTIL: Final = option("--until", TIME, "Up to this time.")
_ON_NODE: Final = option("--node", NODE, "Only this node's log.")
_AGE: Final = Amount("duration", "s")
_LOG_AGE: Final = option("--since", _AGE, "Only this far back, rounded up to whole minutes.", "age_s")
_LOCAL_TIME: Final = flag("--local-time", "Use this machine's time zone instead of UTC.")
_CSV: Final = flag("--csv", "Print CSV for a spreadsheet.")
_COLUMNS: Final = "{:>9}  {:<23}  {:>5}  {:<5}  {}"
_HEADER: Final = _COLUMNS.format("EVENT", "TIME (UTC)", "ID", "LEVEL", "MESSAGE")
_LEVELS: Final = {"error": 1, "warning": 2, "info": 3, "debug": 5}


@events.query("list")
@_SINCE
@_UNTIL
@option("--object", Word("object"), "Only events about this group, resource, node or other object.")
@option("--by", Word("person"), "Only changes made by this administrator.")
@option("--kind", Word("kind"), "Only events of this kind (group) or name (group.moved).")
@click.option("--limit", "-n", type=click.IntRange(1, 1_000), metavar="COUNT", help="At most this many; 50 by default.")
@click.option("--after", type=click.IntRange(min=0), metavar="EVENT", help="Only events after this one.")
@flag("--follow", "Keep printing new events until interrupted.", "-f")
@_CSV
def list_(call: Call, **options: str | int | bool | None) -> Screen:
    """List events.

    EVENT is the number that 'config undo' and --after take. ID is the same for all events of a kind, as in Windows.
    """
    if options["csv"] and options["follow"]:
        raise click.UsageError("--csv cannot be combined with --follow.")
    header = iter([f"{_HEADER}\n"])  # It goes before the first event only.
    call.session.format_event = line = lambda event: next(header, "") + _event_line(event)
    screen = call.run("events", **options)
    if options["csv"]:
        return screen
    return replace(screen, text="\n".join(map(line, screen.data["events"])))


def _event_line(event: Mapping[str, Any]) -> str:
    """Format an event with its number, and the values of common properties with their units."""
    line = render.printable(event["message"]).replace("\n", " ")
    for change in event.get("changes", ()):
        name, old, new = change["name"], change["old"], change["new"]
        with_units = f"{name} from {units.in_difference(name, old)} to {units.in_difference(name, new)}"
        line = line.replace(f"{name} from {old} to {new}", with_units, 1)
    level = "ERROR" if event["severity"] == "error" else event["severity"][:4].upper()
    return _COLUMNS.format(event["cursor"], render.utc(event["at_ms"]), event["event_id"] or "-", level, line)


@log.query("show")
@_LOG_AGE
@_ON_NODE
@_LOCAL_TIME
def show(call: Call, age_s: int | None, node: str | None, local_time: bool) -> Screen:
    """Show the last ten minutes of all logs, merged by time."""
    return call.run("log", span=_minutes(age_s), node=node, localtime=local_time)


@log.query("export")
@argument("directory", FILE)
@_LOG_AGE
@_ON_NODE
@_LOCAL_TIME
def export(call: Call, directory: str, age_s: int | None, node: str | None, local_time: bool) -> Screen:
    """Write one file for each node, and a merged one."""
    call.busy("Collecting the logs...")
    return call.run("log", generate=True, copy=directory, span=_minutes(age_s), node=node, localtime=local_time)


@log.query("bundle")
@argument("file", FILE, required=False)
@_LOG_AGE
def bundle(call: Call, file: str | None, age_s: int | None) -> Screen:
    """Write a support bundle, without secrets."""
    call.busy("Collecting logs, events and findings...")
    return call.run("log", support=file or True, span=_minutes(age_s))


@log.change("set")
@click.option("--level", type=click.Choice(list(_LEVELS)), help="The least severity that is logged.")
@option("--size", Amount("size", "MiB", maximum=1_024), "The size of each of a node's two log files.")
@option("--trace", Word("component"), "Trace this component of the service, or 'off'. Can be repeated.", multiple=True)
def set_(call: Call, level: str | None, size: int | None, trace: Sequence[str]) -> Screen:
    """Change the log settings of all nodes."""
    if not (level or size or trace):
        raise click.UsageError("Give --level, --size or --trace.")
    return call.run("log", level=_LEVELS.get(level or ""), size=size, trace=",".join(trace) or None)


def _minutes(age_s: int | None) -> int | None:
    return age_s and -(-age_s // 60)


@availability.query("show")
@argument("group", GROUP, required=False)
@_SINCE
@_UNTIL
@_CSV
def show_availability(call: Call, group: str | None, since: str | None, until: str | None, csv: bool) -> Screen:
    """Show the availability of all groups or of one.

    Without --since, the period is the last 30 days.
    """
    return call.run("events", availability=True, object=group, since=since, until=until, csv=csv)
