"""``cluster simulate``, ``explain``, ``events``, ``validate-timing``: what would happen, why it is so, what happened,
how fast this cluster may be."""

from __future__ import annotations

import csv
import io
import re
import time
from collections.abc import Iterable, Mapping, Sequence
from datetime import UTC, datetime
from typing import Any

from cluster_cli import render
from cluster_cli.objects import OBJECT_WORDS
from cluster_cli.render import Screen
from cluster_cli.session import Failed, Session
from cluster_cli.syntax import Invocation

EVENTS_SHOWN = 50
ABOUT = {"last": "outage", "changes": "changes", "refusals": "refusals"}
COLUMNS = ("event_id", "severity", "name", "object", "node", "who", "reason", "message")
_UNIT_MS = {"s": 1_000, "m": 60_000, "h": 3_600_000, "d": 86_400_000}
MEASURED_S = 10
MEASURED_S_MAX = 3_600
EVENTS_MAX = 1_000


def run(invocation: Invocation, session: Session) -> Screen:
    """Do what the command says."""
    match invocation.object:
        case "explain":
            return _explain(invocation, session)
        case "simulate":
            return _simulate(invocation, session)
        case "validate-timing":
            return _validate_timing(invocation, session)
        case _:
            return _events(invocation, session)


def _explain(invocation: Invocation, session: Session) -> Screen:
    *kinds, name = invocation.words or ("",)
    kind = next((OBJECT_WORDS[each.casefold()].name for each in kinds if each.casefold() in OBJECT_WORDS), "")
    abouts = [about for option, about in ABOUT.items() if invocation.has(option)]
    if (kinds and not kind) or abouts[1:] or (invocation.has("node") and (abouts or invocation.has("at"))):
        raise Failed(87, "Ask one question about one thing; names with blanks need quotes.", "bad-argument")
    asked = "".join(abouts), moment(invocation, "at"), invocation.argument("node") or ""
    if name and not any(asked) and not session.has_insight:
        return explain(session, name)
    data = session.call("Insight", "explain", name, *asked, kind)
    if data["kind"] == "group" and not any(asked):
        return explain(session, name, data["parts"][0][1])
    return Screen(text=paragraphs([], data["parts"]).lstrip("\n"), data=data)


def explain(session: Session, name: str, trouble: Sequence[str] = ()) -> Screen:
    """Why a group is where it is."""
    data = session.call("Group", "explain", name)
    places = ("Nodes, in the order in which it looks at them:", [one["words"] for one in data["candidates"]])
    first = [line for line in (data["owner"], data["because"], data["next"]) if line]
    return Screen(
        text=paragraphs(first, [("", list(trouble)), places, ("Policies:", data["policies"])]),
        data={**data, **({"trouble": trouble} if trouble else {})},
    )


def _simulate(invocation: Invocation, session: Session) -> Screen:
    words = invocation.words
    if len(words) < 3:
        raise Failed(
            87,
            "What is to be simulated? cluster simulate node NAME down|pause|resume|up, or any node down, or group NAME"
            " moveto [NODE], or resource NAME fail.",
            "bad-argument",
        )
    kind = {"res": "resource", "net": "network", "resourcegroup": "group", "resgroup": "group"}.get(
        words[0].lower(), words[0].lower()
    )
    if words[3:] and words[2].lower() not in ("move", "moveto"):
        raise Failed(87, f"{words[3]!r} is one word too many; only 'moveto' takes a node.", "bad-argument")
    if (kind, words[2].lower()) == ("any", "down"):
        return _any(session, words[1].lower())
    event = {"move": "moveto"}.get(words[2].lower(), words[2].lower())
    data = session.call("Cluster", "what_if", kind, event, words[1], words[3] if len(words) > 3 else None)
    return Screen(text=supposed(data), data=data)


def _any(session: Session, kind: str) -> Screen:
    """Whether any one node, network or site may fail."""
    data = session.call("Cluster", "any_may_fail", kind)
    if data["safe"]:
        return Screen(text=f"Any one {kind} may fail: everything would be online again on the others.", data=data)
    return Screen(text=paragraphs([f"Not every {kind} may fail:"], [("", data["because"])]), data=data)


def supposed(data: Mapping[str, Any]) -> str:
    """What would happen, who would own what, and what nobody could help."""
    return f"Suppose: {data['event']}\n{data['quorum']}\n{followed(data)}"


def followed(data: Mapping[str, Any]) -> str:
    """What would happen, and who would own what."""
    changes = [f"{one['group']}: {one['before'] or '(none)'} -> {one['after'] or '(none)'}" for one in data["changes"]]
    return paragraphs(
        [],
        [
            ("What would happen:", data["steps"]),
            ("Groups with another owner:", changes),
            ("Groups that nobody could take:", data["blocked"]),
            ("Groups that would come to a node which is not ready for them:", data.get("doubts", [])),
            ("Later:", data["later"]),
            ("", [f"Groups that would stay where they are: {data['unchanged']}"]),
        ],
    )


def paragraphs(first: list[str], parts: Iterable[tuple[str, list[str]]]) -> str:
    """Sentences, then lists under their titles; empty lists are left out."""
    lines = list(first)
    for title, sentences in parts:
        if sentences:
            lines.append("")
            lines.extend([title, *(f"  {one}" for one in sentences)] if title else sentences)
    return "\n".join(lines)


def _validate_timing(invocation: Invocation, session: Session) -> Screen:
    """Measure for a while how late heartbeats are, and say which timing profile bears that."""
    seconds = number(invocation, "seconds", MEASURED_S)
    if not 1 <= seconds <= MEASURED_S_MAX:
        raise Failed(87, f"/seconds:{seconds} must lie in 1..{MEASURED_S_MAX}.", "bad-argument")
    session.call("Cluster", "measure_timing")
    session.progress(f"Measuring for {seconds} s ...")
    time.sleep(seconds)
    data = session.call("Cluster", "measure_timing")
    gaps = [f"{name}: {gap_ms} ms between two heartbeats" for name, gap_ms in data["gaps_ms"].items()]
    gaps += [f"{pair}: round trip {ms} ms" for pair, ms in data.get("round_trips_ms", {}).items()]
    fits = [
        f"{one['profile']}: {'fits' if one['fits'] else 'does not fit'}; {one['because']}" for one in data["profiles"]
    ]
    if data["recommended"]:
        verdict = f"Recommended: {data['recommended']}."
    else:
        verdict = "No profile bears this; look for what delays this machine or its network."
    first = [
        f"Seen by {data['node']} in {seconds} s, at the worst (heartbeats every {data['interval_ms']} ms, profile"
        f" {data['profile']}):",
        f"  its own heartbeats were sent {data['sender_late_ms']} ms late",
        f"  its service was {data['core_late_ms']} ms late",
        *(f"  {line}" for line in gaps),
    ]
    return Screen(text=paragraphs(first, [("Profiles:", fits), ("", [verdict])]), data=data)


def _events(invocation: Invocation, session: Session) -> Screen:
    limit = number(invocation, "limit", EVENTS_SHOWN)
    if not 1 <= limit <= EVENTS_MAX:
        raise Failed(87, f"/limit:{limit} must lie in 1..{EVENTS_MAX}.", "bad-argument")
    only = _selection(invocation)
    if invocation.has("after"):
        events, cursor = session.client.events(number(invocation, "after", 0), limit=limit, only=only)
        if len(events) == limit and session.client.events(cursor, limit=1, only=only)[0]:
            session.remark(f"The list ends at the limit of {limit}. Continue with /after:{cursor}.")
    else:
        asked = min(limit + 1, EVENTS_MAX)
        answer = session.call("EventStream", "newest", asked, **({"only": only} if only else {}))
        events, cursor = answer["events"][-limit:], answer["cursor"]
        if len(answer["events"]) == asked:
            remedy = f"Raise /limit (at most {EVENTS_MAX}), or read from the oldest with /after:0."
            session.remark(f"The list shows only the newest events, up to the limit of {limit}. {remedy}")
    if invocation.has("follow"):
        _follow(session, events, cursor, only)
    lines = [render.event_line(event) for event in events]
    text = _as_csv(events) if invocation.has("csv") else "\n".join([*lines, "", f"Cursor: {cursor}"])
    return Screen(text=text, data={"events": events, "cursor": cursor})


def _as_csv(events: Iterable[Mapping[str, Any]]) -> str:
    """What a spreadsheet would take for a formula is marked as text."""
    rows = [
        ("utc", *COLUMNS),
        *((render.utc(one["at_ms"]), *(str(one.get(key, "")) for key in COLUMNS)) for one in events),
    ]
    with io.StringIO() as text:
        writer = csv.writer(text, quoting=csv.QUOTE_ALL, lineterminator="\n")
        writer.writerows([f"'{cell}" if re.match(r"\s*[=+@-]", cell) else cell for cell in row] for row in rows)
        return text.getvalue().rstrip("\n")


def _selection(invocation: Invocation) -> dict[str, Any]:
    """Which events are wanted, as the service takes it; empty: all."""
    named = {"object": "object", "who": "by", "kind": "kind"}
    only: dict[str, Any] = {field: invocation.argument(option) for field, option in named.items()}
    only |= {f"{option}_ms": moment(invocation, option) for option in ("since", "until")}
    return {field: value for field, value in only.items() if value}


def moment(invocation: Invocation, option: str) -> int:
    """A time in milliseconds since 1970; 0: none was given."""
    text = (invocation.argument(option) or "").strip()
    if not text:
        return 0
    ago = re.fullmatch(r"([0-9]{1,6}) ?([smhd])", text.casefold())
    if ago:
        return time.time_ns() // 1_000_000 - int(ago[1]) * _UNIT_MS[ago[2]]
    try:
        if re.match(r"[0-9]{1,2}:", text):  # The last time that it was so late.
            today = datetime.fromisoformat(f"{datetime.now(UTC):%Y-%m-%d} {'0' * (text[1] == ':')}{text}")
            at_s, now_s = (today if today.tzinfo else today.replace(tzinfo=UTC)).timestamp(), time.time()
            return round(1_000 * (now_s - (now_s - at_s) % 86_400))
        said = datetime.fromisoformat(text)
        return int((said if said.tzinfo else said.replace(tzinfo=UTC)).timestamp() * 1_000)
    except (ValueError, OverflowError) as error:
        way = "write 2026-12-31, '2026-12-31 23:59' (UTC), or 90m, 12h, 7d for so long ago"
        raise Failed(87, f"/{option}:{text} is no time; {way}.", "bad-argument") from error


def _follow(session: Session, events: list[dict[str, Any]], cursor: int, only: dict[str, Any]) -> None:
    """Show events until interrupted; in JSON, one object on each line."""
    import json

    def show(event: dict[str, Any]) -> None:
        print(json.dumps(event, ensure_ascii=False) if session.json else render.event_line(event), flush=True)

    for event in events:
        show(event)
    for event in session.client.follow(cursor, only=only):
        show(event)


def number(invocation: Invocation, option: str, default: int) -> int:
    """What was given with an option."""
    argument = invocation.argument(option)
    if argument is None:
        return default
    if not argument.isdecimal() or len(argument) > 18:
        raise Failed(87, f"/{option}:{argument} is not a number.", "bad-argument")
    return int(argument)
