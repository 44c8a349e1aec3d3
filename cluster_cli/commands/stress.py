"""``cluster stress``: moves groups, fails their resources and restarts them for a while, and says how that went.

It ends at the first thing that does not come back, and leaves that for whoever wants to look at it.
"""

from __future__ import annotations

import itertools
import statistics
import time
from collections import defaultdict
from collections.abc import Iterator
from functools import partial
from typing import Any, Final

from cluster_cli import render
from cluster_cli.commands.insight import number
from cluster_cli.render import Column, Screen, Table
from cluster_cli.session import STATUS_RESOURCE_FAILED, Failed, Session
from cluster_cli.syntax import Invocation

STEP_LIMIT_S: Final = 300
REPORT: Final = Table(
    columns=tuple(
        Column(header=h, width=w) for h, w in (("Group", 20), ("Step", 30), ("Times", 5), ("Median", 9), ("Longest", 9))
    )
)


def run(invocation: Invocation, session: Session) -> Screen:
    """Every step at least once, and then until the time is over."""
    seconds = number(invocation, "seconds", 60 * number(invocation, "minutes", 1))
    groups = [session.call("Group", "status", name)[0] for name in invocation.words]
    if not groups or any(each["state"] != "Online" or each["instances"] for each in groups):
        raise Failed(
            87, "Name groups, or instances of parallel ones, that are online: cluster stress WEB", "bad-argument"
        )
    if not invocation.has("yes"):
        raise Failed(
            1223, f"Their clients would be interrupted again and again for {seconds} s. Add /yes.", "not-confirmed"
        )
    session.reason = session.reason or "stress test"
    steps = [(each["name"], *step) for each in groups for step in _steps(session, each["name"], each["node"])]
    took: defaultdict[tuple[str, str], list[float]] = defaultdict(list)
    trouble, until_s = "", time.monotonic() + seconds
    for count, (group, step, act) in enumerate(itertools.cycle(steps)):
        if trouble or (count and not count % len(steps) and time.monotonic() >= until_s):
            break
        began_s = time.monotonic()
        if why := act() or _why_not(session, "group online", group):
            trouble = f"{group}, {step}: {why}"
        else:
            took[group, step].append(time.monotonic() - began_s)
            session.change("Group", "clear_failures", group)
    rows = [(*key, len(s), f"{statistics.median(s):.2f} s", f"{max(s):.2f} s") for key, s in took.items()]
    data = {"steps": [{"group": g, "step": step, "seconds": s} for (g, step), s in took.items()], "trouble": trouble}
    text = render.titled(trouble or "Everything came back each time, and is where it was.", REPORT.lines(rows))
    return Screen(text=text, data=data, status=STATUS_RESOURCE_FAILED if trouble else 0)


def _steps(session: Session, group: str, home: str) -> Iterator[tuple[str, Any]]:
    for resource in session.call("Insight", "dependencies", group):
        yield f"fail {resource['name']}", partial(_fail, session, resource["name"])
    yield "offline and online", partial(_restart, session, group)
    able = [each["node"] for each in session.call("Group", "explain", group)["candidates"] if each["able"]]
    for node in (*(each for each in able if each != home), home):
        yield f"move to {node}", partial(_move, session, group, node)


def _fail(session: Session, resource: str) -> str:
    cursor, until_s = session.call("EventStream", "newest", 1)["cursor"], time.monotonic() + STEP_LIMIT_S
    session.change("Resource", "fail", resource)
    while time.monotonic() < until_s:
        events, cursor = session.client.events(
            cursor, wait_ms=5_000, only={"object": resource, "kind": "resource.failed"}
        )
        if events:
            return ""
    return "its failure was not noticed"


def _restart(session: Session, group: str) -> str:
    session.change("Group", "offline", group)
    try:
        return _why_not(session, "group offline", group)
    finally:
        session.close()  # After Ctrl-C an answer may still be on its way.
        session.change("Group", "online", group)


def _move(session: Session, group: str, node: str) -> str:
    session.change("Group", "move", group, node)
    why, there = _why_not(session, "group move", group), session.call("Group", "status", group)[0]["node"]
    return why or ("" if there == node else f"it did not stay there, and is on {there}")


def _why_not(session: Session, operation: str, group: str) -> str:
    ended = session.client.wait_for(operation, group, limit_s=STEP_LIMIT_S)
    return "" if ended["progress"] == "done" else str(ended["why"] or f"not done within {STEP_LIMIT_S} s")
