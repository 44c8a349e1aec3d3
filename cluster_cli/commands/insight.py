"""``cluster simulate``, ``explain``, ``events`` and ``validate-timing``."""

from __future__ import annotations

import csv
import io
import re
import time
from collections.abc import Iterable, Mapping, Sequence
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any

from clussvc import api
from clussvc.model.records import Selection
from clussvc.model.user_input import units
from cluster_cli import render
from cluster_cli.grammar.objects import OBJECT_KEYWORDS
from cluster_cli.grammar.syntax import Invocation
from cluster_cli.render import Screen
from cluster_cli.session import CommandFailed, Session, amount_of

if TYPE_CHECKING:
    from clussvc.api.results.history import EventRow

EVENTS_SHOWN = 50
ABOUT = {"last": "outage", "changes": "changes", "refusals": "refusals"}
COLUMNS = ("event_id", "severity", "name", "object", "node", "who", "reason", "message")

MEASURED_S = 10
MEASURED_S_MAX = 3_600
EVENTS_MAX = 1_000


def run(invocation: Invocation, session: Session) -> Screen:
    """Run the command."""
    match invocation.object:
        case "explain":
            return _explain(invocation, session)
        case "simulate":
            return _simulate(invocation, session)
        case "validate-timing":
            return _validate_timing(invocation, session)
        case _ if invocation.has("availability"):
            from cluster_cli.commands import availability

            return availability.show(session, _selection(invocation), as_csv=invocation.has("csv"))
        case _:
            return _events(invocation, session)


def _explain(invocation: Invocation, session: Session) -> Screen:
    *kinds, name = invocation.args or ("",)
    kind = next((OBJECT_KEYWORDS[each.casefold()].name for each in kinds if each.casefold() in OBJECT_KEYWORDS), "")
    abouts = [about for option, about in ABOUT.items() if invocation.has(option)]
    if (kinds and not kind) or abouts[1:] or (invocation.has("node") and (abouts or invocation.has("at"))):
        raise CommandFailed(
            87, "Explain one object with one option at a time; quote names that contain spaces.", "bad-argument"
        )
    requested = "".join(abouts), time_argument(invocation, "at"), invocation.argument("node") or ""
    if name and not any(requested) and not session.has_insight:
        return explain(session, name)
    data = session.call(api.insight.explain(name, *requested, kind))
    for note in data.get("notes", ()):
        session.note(note)
    if data["kind"] == "group" and not any(requested):
        return explain(session, name, data["parts"][0][1])
    return Screen(text=paragraphs([], data["parts"]).lstrip("\n"), data=data)


def explain(session: Session, name: str, problems: Sequence[str] = ()) -> Screen:
    """Explain why a group is on its current node."""
    data = session.call(api.group.explain(name))
    candidates = ("Nodes, in order of preference:", [one["words"] for one in data["candidates"]])
    first = [line for line in (data["owner"], data["because"], data["next"]) if line and line not in problems]
    return Screen(
        text=paragraphs([], [("", list(problems)), ("", first), candidates, ("Policies:", data["policies"])]).lstrip(
            "\n"
        ),
        data={**data, **({"trouble": problems} if problems else {})},
    )


def _simulate(invocation: Invocation, session: Session) -> Screen:
    args = invocation.args
    if len(args) < 3:
        raise CommandFailed(
            87,
            "Give an event to simulate: cluster simulate node NAME down|pause|resume|up, any node down, group NAME "
            "moveto [NODE], or resource NAME fail.",
            "bad-argument",
        )
    kind = {"res": "resource", "net": "network", "resourcegroup": "group", "resgroup": "group"}.get(
        args[0].lower(), args[0].lower()
    )
    if args[3:] and args[2].lower() not in ("move", "moveto"):
        raise CommandFailed(87, f"Unexpected argument {args[3]!r}; only 'moveto' takes a node.", "bad-argument")
    if (kind, args[2].lower()) == ("any", "down"):
        return _any(session, args[1].lower())
    event = {"move": "moveto"}.get(args[2].lower(), args[2].lower())
    data = session.call(api.cluster.what_if(kind, event, args[1], args[3] if len(args) > 3 else None))
    return Screen(text=describe_simulation(data), data=data)


def _any(session: Session, kind: str) -> Screen:
    """Show whether the cluster tolerates the failure of any one node, network or site."""
    data = session.call(api.cluster.any_may_fail(kind))
    if data["safe"]:
        text = f"The cluster tolerates the failure of any one {kind}: everything would be online again on the others."
        return Screen(text="\n".join([text, *data.get("unchecked", ())]), data=data)
    return Screen(
        text=paragraphs([f"The cluster does not tolerate every {kind} failure:"], [("", data["because"])]), data=data
    )


def describe_simulation(data: Mapping[str, Any]) -> str:
    """Describe a simulated event, its effect on quorum, and its consequences."""
    return f"Simulated event: {data['event']}\n{data['quorum']}\n{describe_consequences(data)}"


def describe_consequences(data: Mapping[str, Any]) -> str:
    """Describe the steps that the cluster would take, and the resulting owners."""
    moves = [
        f"{one['group']}: {one['before'] or '(none)'} -> {one['after']}" for one in data["changes"] if one["after"]
    ]
    stops = [f"{one['group']} on {one['before']}" for one in data["changes"] if not one["after"]]
    return paragraphs(
        [],
        [
            ("What would happen:", data["steps"]),
            ("Groups that would move:", moves),
            ("Groups that would not run on any node:", stops),
            ("Groups that no node could take:", data["blocked"]),
            ("Groups that would move to a node that is not ready for them:", data.get("doubts", [])),
            ("Known failures:", data.get("failed_before", [])),
            ("Later:", data["later"]),
            ("", [f"Groups that would stay where they are: {data['unchanged']}"]),
        ],
    )


def paragraphs(first: list[str], parts: Iterable[tuple[str, list[str]]]) -> str:
    """Format sentences followed by titled lists. Empty lists are omitted."""
    lines = list(first)
    for title, sentences in parts:
        if sentences:
            lines.append("")
            lines.extend([title, *(f"  {one}" for one in sentences)] if title else sentences)
    return "\n".join(lines)


def _validate_timing(invocation: Invocation, session: Session) -> Screen:
    """Measure heartbeat latency and jitter for a while, and recommend a timing profile."""
    seconds = amount_argument(invocation, "seconds", "s", MEASURED_S)
    if not 1 <= seconds <= MEASURED_S_MAX:
        raise CommandFailed(87, f"/seconds:{seconds} must be between 1 and {MEASURED_S_MAX}.", "bad-argument")
    session.call(api.cluster.measure_timing())
    session.progress(f"Measuring for {seconds} s ...")
    time.sleep(seconds)
    data = session.call(api.cluster.measure_timing())
    gaps = [f"{name}: {gap_ms} ms between two heartbeats" for name, gap_ms in data["gaps_ms"].items()]
    gaps += [f"{pair}: round trip {ms} ms" for pair, ms in data.get("round_trips_ms", {}).items()]
    fits = [
        f"{one['profile']}: {'fits' if one['fits'] else 'does not fit'}; {one['because']}" for one in data["profiles"]
    ]
    if data["recommended"]:
        verdict = f"Recommended: {data['recommended']}."
    else:
        verdict = "No profile tolerates these delays; find out what delays this machine or its network."
    verdicts = [verdict]
    # Nodes of earlier releases report neither a lease nor the profile auto.
    if lease_ms := data.get("recommended_lease_ms"):
        verdicts.append(f"A lease of four times the worst delay would be: TimingProfile={lease_ms}ms")
    if data["profile"] == "auto":
        because = f", because {data['lease_because']}" if data["lease_because"] else ""
        verdicts.append(f"The profile auto adapts by itself. It now uses a lease of {data['lease_ms']} ms{because}.")
    first = [
        f"Worst values seen by {data['node']} in {seconds} s (heartbeats every {data['interval_ms']} ms, profile "
        f"{data['profile']}):",
        f"  its own heartbeats were sent {data['sender_late_ms']} ms late",
        f"  its service was {data['core_late_ms']} ms late",
        *(f"  {line}" for line in gaps),
    ]
    return Screen(text=paragraphs(first, [("Profiles:", fits), ("", verdicts)]), data=data)


def _events(invocation: Invocation, session: Session) -> Screen:
    limit = number_argument(invocation, "limit", EVENTS_SHOWN)
    if not 1 <= limit <= EVENTS_MAX:
        raise CommandFailed(87, f"/limit:{limit} must be between 1 and {EVENTS_MAX}.", "bad-argument")
    only = _selection(invocation)
    if invocation.has("after"):
        events, cursor = session.client.events(number_argument(invocation, "after", 0), limit=limit, only=only)
        if len(events) == limit and session.client.events(cursor, limit=1, only=only)[0]:
            session.note(f"The list ends at the limit of {limit}. Continue with /after:{cursor}.")
    else:
        requested = min(limit + 1, EVENTS_MAX)
        answer = session.call(api.event_stream.newest(requested, only=Selection(**only)))
        events, cursor = answer["events"][-limit:], answer["cursor"]
        if len(answer["events"]) == requested:
            remedy = f"Raise /limit (at most {EVENTS_MAX}), or read from the oldest with /after:0."
            session.note(f"The list shows only the newest events, up to the limit of {limit}. {remedy}")
    if not events and (only or invocation.has("after")):
        from cluster_cli.event_filters import explain_no_match

        explain_no_match(session, only, follow=invocation.has("follow"))
    if invocation.has("follow"):
        _follow(session, events, cursor, only)
    lines = [render.event_line(event) for event in events]
    text = _as_csv(events) if invocation.has("csv") else "\n".join([*lines, "", f"Cursor: {cursor}"])
    return Screen(text=text, data={"events": events, "cursor": cursor})


def _as_csv(events: Iterable[Mapping[str, Any]]) -> str:
    """Format events as CSV. A cell that a spreadsheet would take for a formula is escaped."""
    rows = [
        ("utc", *COLUMNS),
        *((render.utc(one["at_ms"]), *(str(one.get(key, "")) for key in COLUMNS)) for one in events),
    ]
    with io.StringIO() as text:
        writer = csv.writer(text, quoting=csv.QUOTE_ALL, lineterminator="\n")
        writer.writerows(map(render.csv_cell, row) for row in rows)
        return text.getvalue().rstrip("\n")


def _selection(invocation: Invocation) -> dict[str, Any]:
    """Return the event filter in the API's format; empty for all events."""
    named = {"object": "object", "who": "by", "kind": "kind"}
    only: dict[str, Any] = {field: invocation.argument(option) for field, option in named.items()}
    only |= {f"{option}_ms": time_argument(invocation, option) for option in ("since", "until")}
    return {field: value for field, value in only.items() if value}


def time_argument(invocation: Invocation, option: str) -> int:
    """Parse an option's time to milliseconds since 1970; 0 if it was not given."""
    text = (invocation.argument(option) or "").strip()
    if not text:
        return 0
    if units.is_duration(text) and not text.startswith("-"):
        return time.time_ns() // 1_000_000 - units.parse(text, "ms")
    try:
        if re.match(r"[0-9]{1,2}:", text):  # A time of day means its most recent occurrence.
            today = datetime.fromisoformat(f"{datetime.now(UTC):%Y-%m-%d} {'0' * (text[1] == ':')}{text}")
            at_s, now_s = (today if today.tzinfo else today.replace(tzinfo=UTC)).timestamp(), time.time()
            return round(1_000 * (now_s - (now_s - at_s) % 86_400))
        parsed = datetime.fromisoformat(text)
        return int((parsed if parsed.tzinfo else parsed.replace(tzinfo=UTC)).timestamp() * 1_000)
    except (ValueError, OverflowError) as error:
        remedy = "write 2026-12-31, '2026-12-31 23:59' (UTC), or an age such as 90m, 12h or 7d"
        raise CommandFailed(87, f"/{option}:{text} is not a time; {remedy}.", "bad-argument") from error


def _follow(session: Session, events: list[EventRow], cursor: int, only: dict[str, Any]) -> None:
    """Print events until interrupted. With JSON output, each line is one object."""
    import json

    as_line = session.format_event or render.event_line

    def show(event: EventRow) -> None:
        print(json.dumps(event, ensure_ascii=False) if session.json else as_line(event), flush=True)

    for event in events:
        show(event)
    for event in session.client.follow(cursor, only=only):
        show(event)


def amount_argument(invocation: Invocation, option: str, unit: str, default: int) -> int:
    """Parse an option's argument as a duration or a size, and return it in ``unit``."""
    argument = invocation.argument(option)
    return default if argument is None else amount_of(option, argument, unit)


def number_argument(invocation: Invocation, option: str, default: int) -> int:
    """Parse an option's argument as a non-negative integer."""
    argument = invocation.argument(option)
    if argument is None:
        return default
    if not argument.isdecimal() or len(argument) > 18:
        raise CommandFailed(87, f"/{option}:{argument} is not a number.", "bad-argument")
    return int(argument)
