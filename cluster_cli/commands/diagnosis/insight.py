"""``cluster explain``, ``simulate``, ``monitor`` and ``validate-timing``."""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

from clussvc import api
from clussvc.model.win32 import Win32
from clussvc.plugin.commands.declaration import argument, flag, option, query
from clussvc.plugin.commands.kinds import NODE, TEXT, Amount, Word
from clussvc.plugin.commands.output.layout import cell
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.preview import data_locations, describe_consequences, expected_outages, paragraphs
from clussvc.plugin.commands.session import CommandFailed, Session, UsageError
from cluster_cli.commands import common

MEASURED_S: Final = 10
MEASURING_TIME: Final = Amount("duration", "s", 1, 3_600)
_KINDS: Final = ("group", "resource", "node", "network")


@query("explain")
@argument("name", Word("object"), required=False, many=True)
@common.EXPLAIN_OPTIONS
@option("--node", NODE, "Explain why it is not on that node.")
def explain_any(session: Session, name: Sequence[str], **options: Any) -> Screen:
    """Explain an object's current or past state; without a name, the cluster's health.

    If objects of several kinds have the NAME, put group, resource, node or network before it.
    """
    if name[2:] or (name[1:] and name[0] not in _KINDS):
        raise UsageError("Explain one object at a time; quote names that contain spaces.")
    return explain_object(session, name[0] if name[1:] else "", name[-1] if name else "", **options)


def explain_object(
    session: Session,
    kind: str,
    name: str,
    *,
    last: bool,
    at_ms: int | None,
    changes: bool,
    refusals: bool,
    node: str | None = None,
) -> Screen:
    """Explain an object of that kind, or of any."""
    abouts = ["outage"] * last + ["changes"] * changes + ["refusals"] * refusals
    if abouts[1:] or (node and (abouts or at_ms is not None)):
        raise UsageError("Explain one object with one option at a time.")
    requested = "".join(abouts), at_ms or 0, node or ""
    data = session.call(api.insight.explain(name, *requested, kind))
    for note in data.get("notes", ()):
        session.note(note)
    if data["kind"] == "group" and not any(requested):
        is_suspended = any(problem["code"] == "group-suspended" for problem in data.get("problems", ()))
        screen = explain(session, name, data["parts"][0][1], with_owner=not is_suspended)
        return replace(screen, data={**screen.data, "problems": data["problems"]}) if "problems" in data else screen
    return Screen(text=paragraphs([], data["parts"]).lstrip("\n"), data=data)


def explain(session: Session, name: str, problems: Sequence[str] = (), *, with_owner: bool = True) -> Screen:
    """Explain why a group is on its current node. ``with_owner`` is false if the problems tell where it is."""
    data = session.call(api.group.explain(name))
    candidates = ("Nodes, in order of preference:", [one["words"] for one in data["candidates"]])
    owner = data["owner"] if with_owner else ""
    first = [line for line in (owner, data["because"], data["next"]) if line and line not in problems]
    outage = ("Expected outage:", [data["outage"]["text"]] if data.get("outage") else [])
    description = ("", [cell(f"Description: {data['description']}")] if data.get("description") else [])
    locations = data_locations("Data:", data, of_group=data["group"])
    policies = ("Policies:", data["policies"])
    parts = [("", list(problems)), ("", first), description, outage, locations, candidates, policies]
    return Screen(
        text=paragraphs([], parts).lstrip("\n"),
        data={**data, **({"trouble": problems} if problems else {})},
    )


@query("monitor")
@flag("--once", "Print the view once, as without a terminal.")
def monitor(session: Session, once: bool) -> Screen:
    """Watch the owners of groups and the events, live."""
    from cluster_cli.monitor import command

    session.require_terminal()
    return command.run(session, lambda group: explain(session, group).text, once=once)


@query("simulate")
@argument("event", TEXT, many=True)
def simulate(session: Session, event: Sequence[str]) -> Screen:
    """Show what the cluster would do after an event. Nothing is changed.

    EVENT is 'node NAME down|pause|resume|up', 'network|site NAME down', 'any node|network|site down', 'group NAME move
    [NODE]' or 'resource NAME fail'.
    """
    if len(event) < 3:
        raise CommandFailed(
            Win32.INVALID_PARAMETER,
            "Give an event to simulate: cluster simulate node NAME down|pause|resume|up, any node down, group NAME "
            "moveto [NODE], or resource NAME fail.",
            "bad-argument",
        )
    kind, name, verb, targets = event[0].lower(), event[1], event[2].lower(), event[3:]
    kind = {"res": "resource", "net": "network", "resourcegroup": "group", "resgroup": "group"}.get(kind, kind)
    verb = "moveto" if verb == "move" else verb
    if targets and verb != "moveto":
        raise CommandFailed(
            Win32.INVALID_PARAMETER, f"Unexpected argument {targets[0]!r}; only 'moveto' takes a node.", "bad-argument"
        )
    if (kind, verb) == ("any", "down"):
        return _any(session, name.lower())
    data = session.call(api.cluster.what_if(kind, verb, name, targets[0] if targets else None))
    return Screen(text=describe_simulation(data), data=data)


def _any(session: Session, kind: str) -> Screen:
    """Show whether the cluster tolerates the failure of any one node, network or site."""
    data = session.call(api.cluster.any_may_fail(kind))
    effects = [expected_outages(data), data_locations("Data that a crash may lose:", data)]
    if data["safe"]:
        text = f"The cluster tolerates the failure of any one {kind}: everything would be online again on the others."
        return Screen(text=paragraphs([text, *data.get("unchecked", ())], effects), data=data)
    text = f"The cluster does not tolerate every {kind} failure:"
    return Screen(text=paragraphs([text], [("", data["because"]), *effects]), data=data)


def describe_simulation(data: Mapping[str, Any]) -> str:
    """Describe a simulated event, its effect on quorum, and its consequences."""
    return f"Simulated event: {data['event']}\n{data['quorum']}\n{describe_consequences(data)}"


@query("validate-timing")
@option("--for", MEASURING_TIME, "Measure for this long; 10s by default. A longer run under load is better.", "seconds")
def validate_timing(session: Session, seconds: int | None) -> Screen:
    """Measure heartbeat latency and jitter for a while, and recommend a timing profile."""
    session.require_terminal()
    seconds = seconds or MEASURED_S
    session.call(api.cluster.measure_timing())
    session.progress(f"Measuring for {seconds} s ...")
    time.sleep(seconds)
    data = session.call(api.cluster.measure_timing())
    gaps = [f"{name}: {gap_ms} ms between two heartbeats" for name, gap_ms in data["gaps_ms"].items()]
    gaps += [f"{pair}: round trip {ms} ms" for pair, ms in data["round_trips_ms"].items()]
    fits = [
        f"{one['profile']}: {'fits' if one['fits'] else 'does not fit'}; {one['because']}" for one in data["profiles"]
    ]
    if data["recommended"] and data["profile"] == "auto":
        verdict = (
            f"Recommended: keep auto. The fastest fixed profile for these {seconds} s would be {data['recommended']}."
        )
    elif data["recommended"]:
        verdict = f"Recommended: {data['recommended']}."
    else:
        verdict = "No profile tolerates these delays; find out what delays this machine or its network."
    verdicts = [verdict]
    if lease_ms := data["recommended_lease_ms"]:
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
