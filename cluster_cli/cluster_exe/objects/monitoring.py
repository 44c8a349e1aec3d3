"""Options of ``cluster log``, ``monitor`` and ``events``."""

from __future__ import annotations

from clussvc.plugin.commands import kinds
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import Session
from cluster_cli import commands
from cluster_cli.cluster_exe.common_options import HELP, REASON
from cluster_cli.cluster_exe.spec import Invocation, ObjectSpec, modifier, query


def _log(session: Session, line: Invocation) -> Screen:
    if any(map(line.has, ("level", "size", "trace"))):
        level = line.parsed("level", kinds.Number("level", 0, 5))
        trace = [line.argument("trace") or ""] if line.has("trace") else []
        return commands.logs.set_(
            session, None if level is None else str(level), line.parsed("size", commands.logs.SIZE), trace
        )
    minutes = line.parsed("span", kinds.Amount("duration", "min", 0))
    selection = None if minutes is None else 60 * minutes, line.argument("node"), line.has("localtime")
    if line.has("generate"):
        return commands.logs.export(session, line.argument("copy") or ".", *selection)
    if line.has("support"):
        return commands.logs.bundle(session, line.value, *selection)
    age_s, node, local_time = selection
    since_ms = None if age_s is None else commands.logs.start_of(age_s)
    return commands.logs.show(session, None, since_ms, None, line.argument("search"), None, node, local_time)


def _events(session: Session, line: Invocation) -> Screen:
    since_ms, until_ms = line.parsed("since", kinds.TIME), line.parsed("until", kinds.TIME)
    if line.has("availability"):
        return commands.availability.show(session, line.argument("object"), since_ms, until_ms, line.has("csv"))
    limit, after = line.parsed("limit", commands.events.LIMIT), line.parsed("after", commands.events.CURSOR)
    filters = {"object": line.argument("object"), "who": line.argument("by"), "kind": line.argument("kind")}
    filters["level"] = line.parsed("level", commands.events.LEVEL)
    follow, as_csv, text = line.has("follow"), line.has("csv"), line.argument("search")
    return commands.events.list_(
        session, limit, after, follow, as_csv, text, since_ms=since_ms, until_ms=until_ms, **filters
    )


LOG = ObjectSpec(
    name="log",
    run=_log,
    args_usage="",
    args_max=0,
    default="list",
    help="The service logs of all nodes, merged by time.",
    options=(
        query("/list", help="Show the last ten minutes (the default)."),
        query("/generate|gen|g", "log export"),
        query("/support[:FILE]", "log bundle"),
        modifier("/copy[:DIRECTORY]", "With /gen: the output directory; the current one by default.").of("generate"),
        modifier("/span:MINUTES", "Only this many minutes back.").of("list", "generate", "support"),
        modifier("/search:WORDS", "Only lines that contain all these words; of any age without /span.").of("list"),
        modifier("/node:NODE", "Only this node's log.").of("list", "generate", "support"),
        modifier("/localtime", "Use this machine's time zone instead of UTC.").of("list", "generate", "support"),
        modifier(
            "/level:0..5", "Set the log level of all nodes: errors (1), warnings (2), normal (3) or everything."
        ).of("level", "size", "trace"),
        modifier("/size:MB", "Set the size of each of a node's two log files.").of("level", "size", "trace"),
        modifier("/trace:PART[,PART...]", "Trace these components of the service on all nodes, or 'off'.").of(
            "level", "size", "trace"
        ),
        REASON,
        HELP,
    ),
)

MONITOR = ObjectSpec(
    name="monitor",
    run=lambda session, line: commands.insight.monitor(session, line.has("once")),
    args_usage="",
    args_max=0,
    default="monitor",
    help="A live view of group owners and events in the terminal.",
    options=(
        modifier("/once", "Print the view once, as without a terminal.").of("monitor"),
        HELP,
    ),
)

EVENTS = ObjectSpec(
    name="events",
    run=_events,
    args_usage="",
    args_max=0,
    default="list",
    help="The event history (audit trail).",
    options=(
        modifier("/list", "Show the newest events (the default).").of("list"),
        modifier("/availability", "Show each group's uptime and downtime; by default in the last 30 days.").of(
            "list", excludes=("after", "limit", "by", "kind", "level", "search", "follow")
        ),
        modifier("/after:CURSOR", "Only events after this cursor.").of("list"),
        modifier("/limit:COUNT", "The maximum number of events; 50 by default, and all with /csv.").of("list"),
        modifier(
            "/since:TIME", "Only events since this time: 2026-12-31, '2026-12-31 23:59' (UTC), or 90m, 12h, 7d ago."
        ).of("list"),
        modifier("/until:TIME", "Only events up to this time.").of("list"),
        modifier("/object:NAME", "Only events about this object; for a group, also those of its resources.").of("list"),
        modifier("/by:PERSON", "Only changes made by this administrator.").of("list"),
        modifier("/kind:KIND", "Only events of this kind (group) or name (group.moved); --output json shows both.").of(
            "list"
        ),
        modifier("/level:LEVEL", "Only events of at least this level: information, warning or error.").of("list"),
        modifier("/search:WORDS", "Only events whose name and message contain all these words.").of("list"),
        modifier("/csv", "Print CSV for a spreadsheet.").of("list", excludes=("follow",)),
        modifier("/follow", "Keep printing new events until interrupted.").of("list"),
        HELP,
    ),
)
