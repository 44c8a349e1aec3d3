"""``cluster stress``: a failover test that repeatedly fails, restarts and moves groups, and reports the times.

It stops at the first step that does not recover, and leaves that state for inspection.

This is fault injection (chaos testing) on a real cluster.
"""

from __future__ import annotations

import itertools
import statistics
import time
from collections import defaultdict
from collections.abc import Iterator, Sequence
from functools import partial
from typing import Any, Final

from clussvc import api
from clussvc.api.engine.waits import online_dependents
from clussvc.model.win32 import Win32
from clussvc.plugin.commands.declaration import argument, change, option
from clussvc.plugin.commands.kinds import GROUP, SECONDS
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import STATUS_RESOURCE_FAILED, CommandFailed, Session
from cluster_cli.output import render

STEP_TIMEOUT_S: Final = 300


@change("stress", local=True)
@argument("names", GROUP, many=True)
@option("--for", SECONDS, "Run for this long, then finish the round; 1min by default.", "seconds")
def stress(session: Session, names: Sequence[str], seconds: int | None) -> Screen:
    """Repeatedly fail, restart and move groups, and report the recovery times. Needs --force."""
    session.require_terminal()
    seconds = 60 if seconds is None else seconds
    groups = [session.call(api.group.status(name))[0] for name in names]
    if not groups or any(each["state"] != "Online" or each["instances"] for each in groups):
        raise CommandFailed(
            Win32.INVALID_PARAMETER,
            "Name online groups, or online instances of parallel groups: cluster stress WEB",
            "bad-argument",
        )
    if not session.confirmed:
        raise CommandFailed(
            Win32.CANCELLED,
            f"Clients of these groups would be interrupted repeatedly for {seconds} s. Add {session.option('force')}.",
            "not-confirmed",
        )
    session.reason = session.reason or "stress test"
    steps = [(each["name"], *step) for each in groups for step in _steps(session, each["name"], each["node"])]
    dependents = {each["name"]: online_dependents(session.cluster, [each["name"]]) for each in groups}
    took: defaultdict[tuple[str, str], list[float]] = defaultdict(list)
    problem, until_s = "", time.monotonic() + seconds
    for count, (group, step, act) in enumerate(itertools.cycle(steps)):
        if problem or (count and not count % len(steps) and time.monotonic() >= until_s):
            break
        began_s = time.monotonic()
        if reason := act() or _wait_for_recovery(session, [group, *dependents[group]]):
            problem = f"{group}, {step}: {reason}"
        else:
            took[group, step].append(time.monotonic() - began_s)
            session.change(api.group.clear_failures(group))
    rows = [(*key, len(s), f"{statistics.median(s):.2f} s", f"{max(s):.2f} s") for key, s in took.items()]
    data = {"steps": [{"group": g, "step": step, "seconds": s} for (g, step), s in took.items()], "trouble": problem}
    text = render.titled(
        problem or "Everything recovered every time, and is back on its original node.", render.STRESS.lines(rows)
    )
    return Screen(text=text, data=data, status=STATUS_RESOURCE_FAILED if problem else 0)


def _steps(session: Session, group: str, original: str) -> Iterator[tuple[str, Any]]:
    for resource in session.call(api.insight.dependencies(group)):
        yield f"fail {resource['name']}", partial(_fail, session, resource["name"])
    yield "offline and online", partial(_restart, session, group)
    able = [each["node"] for each in session.call(api.group.explain(group))["candidates"] if each["able"]]
    for node in (*(each for each in able if each != original), original):
        yield f"move to {node}", partial(_move, session, group, node)


def _fail(session: Session, resource: str) -> str:
    cursor, until_s = session.call(api.event_stream.newest(1))["cursor"], time.monotonic() + STEP_TIMEOUT_S
    session.change(api.resource.fail(resource))
    while time.monotonic() < until_s:
        events, cursor = session.client.events(
            cursor, wait_ms=5_000, only={"object": resource, "kind": "resource.failed"}
        )
        if events:
            return ""
    return "its failure was not detected"


def _restart(session: Session, group: str) -> str:
    session.change(api.group.offline(group))
    try:
        return _wait_for_success(session, "group offline", group)
    finally:
        session.close()  # After Ctrl-C an answer may still be in flight.
        session.change(api.group.online(group))


def _move(session: Session, group: str, node: str) -> str:
    session.change(api.group.move(group, node))
    reason, there = _wait_for_success(session, "group move", group), session.call(api.group.status(group))[0]["node"]
    return reason or ("" if there == node else f"it did not stay there, and is on {there}")


def _wait_for_recovery(session: Session, groups: list[str]) -> str:
    return next(filter(None, (_wait_for_success(session, "group online", each) for each in groups)), "")


def _wait_for_success(session: Session, operation: str, group: str) -> str:
    outcome = session.client.wait_for(operation, group, limit_s=STEP_TIMEOUT_S)
    return "" if outcome["progress"] == "done" else str(outcome["why"] or f"not done within {STEP_TIMEOUT_S} s")
