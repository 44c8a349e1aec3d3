"""``cluster /export`` and ``/apply``: the whole configuration in a file."""

from __future__ import annotations

import sys
import time
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

from clussvc.admin.client import CommandRefused
from clussvc.model.errors import ClusterError
from clussvc.model.reports import Report
from cluster_cli import differences, documents, history_time, render
from cluster_cli.commands import insight
from cluster_cli.render import Screen
from cluster_cli.session import Failed, Session, report_of_error
from cluster_cli.syntax import Invocation

NOTHING_CHANGED: Final = 259
"""ERROR_NO_MORE_ITEMS; the exit code is 3."""
CANCELLED: Final = 1223
STEPS_MAX: Final = 5_000
"""More than the largest configuration needs."""
INSTANCES_STOP_S: Final = 300.0
"""How long the deletion of a parallel group waits for its instances to stop."""
PLACEMENT_S: Final = 5.0
"""How long a move of resources waits for a new group to get its owner."""
GROUP_NOT_READY: Final = 5016
RETRY_S: Final = 0.2
CONTEXT_EVENTS: Final = 200
"""How many events on either side of a time are read to find those that a wrong clock has stamped."""


def export(invocation: Invocation, session: Session) -> Screen:
    """Write it into a file, or show it."""
    document = session.call("Configuration", "export")
    text = documents.written(document)
    name = invocation.argument("export")
    if not name or name == "-":
        return Screen(text=text.rstrip("\n"), data=document)
    documents.write(name, text)
    return Screen(text=f"The configuration was written to {name}.", data={"file": name})


def apply(invocation: Invocation, session: Session) -> Screen:
    """Show the difference, and make it if that is wanted."""
    name = invocation.argument("apply") or ""
    return _make(invocation, session, documents.read(name), invocation.has("prune"))


def restore(invocation: Invocation, session: Session) -> Screen:
    """Go back to what the configuration was at an event, at a time, or in a backup."""
    text = invocation.argument("restore") or ""
    if not text.isdecimal() and ("/" in text or text.endswith(".zip") or Path(text).is_file()):
        return _make(invocation, session, _of_backup(Path(text).expanduser(), session), invocation.has("prune"))
    if invocation.has("prune"):
        session.remark("/prune was not needed: going back to an event always deletes what was created later.")
    cursor = int(text) if text.isdecimal() else _cursor_at(session, insight.moment(invocation, "restore"), text)
    return _make(invocation, session, {}, False, cursor)


def _cursor_at(session: Session, at_ms: int, text: str) -> int:
    """The last event by that time. Refuses if a wrong clock leaves it open whether a change came before or after."""
    early = session.call("EventStream", "newest", CONTEXT_EVENTS, only={"until_ms": at_ms})["events"]
    events = early[:1]
    while events and (len(events) <= CONTEXT_EVENTS or events[-CONTEXT_EVENTS]["cursor"] <= early[-1]["cursor"]):
        page, _ = session.client.events(events[-1]["cursor"], limit=insight.EVENTS_MAX)
        if not page:
            break
        events += page
    event, doubtful = history_time.locate(events, at_ms)
    if changes := [each for each in doubtful if each.get("changes")]:
        listed = "".join(f"\n  {each['cursor']}  {render.event_line(each)}" for each in changes[:10])
        before = f" (the last one before them is {event['cursor']})" if event else ""
        raise Failed(
            87,
            f"A node's clock was wrong around {text}, so it is unknown whether these changes came before that time:"
            f"{listed}\nNothing was changed. Name the event to go back to: cluster /restore:CURSOR{before}.",
            "time-ambiguous",
        )
    if event is None:
        raise Failed(87, f"The history of this node does not reach back to {text}.", "bad-argument")
    if event["cursor"] != early[-1]["cursor"]:
        session.remark(
            f"Some events were stamped by a wrong clock. By their order, {text} is at event {event['cursor']}."
        )
    return int(event["cursor"])


def _of_backup(path: Path, session: Session) -> Any:
    from clussvc.admin.document import with_secrets
    from clussvc.admin.restoring import document_of_backup
    from clussvc.setup.backup import read_backup

    config = read_backup(path).config
    if config.cluster != session.call("Cluster", "status")["id"]:
        way = "Use /recover on an empty machine, or /export there and /apply here"
        raise Failed(13, f"{path} is of another cluster ({config.name}); nothing was changed. {way}.", "bad-backup")
    # Nodes before 0.3.0 refuse the section that marks the document of a backup.
    recent = session.call("Cluster", "version").get("level_max", 0) >= 2
    return document_of_backup(config) if recent else with_secrets(config)


def _make(invocation: Invocation, session: Session, *wanted: Any) -> Screen:
    """Make the cluster what is wanted, in one step of the log as far as it fits into one."""
    found = session.call("Configuration", "compare", *wanted)
    data = {"changed": found["changed"], "values": found["values"]}
    for note in found["notes"]:
        session.remark(note)
    data |= {"notes": found["notes"]} if found["notes"] else {}
    if not found["changed"]:
        return Screen(text="Nothing has to be changed.", data=data, status=NOTHING_CHANGED)
    text = "\n".join(differences.lines(found["values"]))
    if session.whatif:
        return _supposed(found)
    if not invocation.has("yes"):
        session.progress(f"{render.printable(text)}\n")
        if session.json or not _agreed():
            raise Failed(CANCELLED, "Nothing was changed. Add /yes to make this change.", "not-confirmed")
        text = ""
    _apply_steps(session, found, *wanted)
    done = "The change was made."
    return Screen(text=f"{text}\n\n{done}" if text else done, data=data)


def _apply_steps(session: Session, found: Mapping[str, Any], document: Any, *how: Any) -> None:
    """Apply the difference step by step. An error after the first step reports how far it came."""
    steps, brief = found["steps"], {"brief": True} if "brief" in found else {}
    done, since_s = 0, time.monotonic()
    try:
        while found["changed"]:
            try:
                session.change("Configuration", "apply", document, found["digest"], *how)
                done, since_s = done + 1, time.monotonic()
                if found["steps"] <= 1:
                    return
            except CommandRefused as refused:
                if time.monotonic() - since_s >= _patience_s(refused.report):
                    raise
                time.sleep(RETRY_S)
            if done >= STEPS_MAX:
                raise Failed(5023, "The configuration keeps changing while it is applied.", "configuration-changed")
            found = session.call("Configuration", "compare", document, *how, **brief)
    except (CommandRefused, ClusterError, Failed) as problem:
        if not done:
            raise
        report = report_of_error(problem) if isinstance(problem, ClusterError) else problem.report
        reason = report.message.replace("nothing was done", "this step was not made")
        message = (
            f"The change was made only in part: {done} of {steps} steps are done and stay in effect. The next one"
            f" failed: {reason}\nRepeat the command to see what is left."
        )
        raise CommandRefused(replace(report, message=message)) from problem


def _patience_s(refusal: Report) -> float:
    """For how long a refused step is repeated, because it waits for what the step before has started."""
    if refusal.status != GROUP_NOT_READY:
        return 0.0
    return INSTANCES_STOP_S if "(Group.delete " in refusal.message else PLACEMENT_S


def supposed(session: Session) -> Screen:
    """What the changes of a command would mean."""
    found = session.suppose()
    for note in found["notes"]:
        session.remark(note)
    return _supposed(found)


def _supposed(found: Mapping[str, Any]) -> Screen:
    """What would change, and what would follow from it."""
    if not found["changed"]:
        return Screen(text="Nothing would be changed.", data=found)
    values = [*differences.lines(found["values"])]
    head = ["Nothing was changed. What would change:", "", *values] if values else ["Nothing was changed."]
    return Screen(text="\n".join(head) + f"\n\n{insight.followed(found['what_if']).lstrip()}", data=found)


def _agreed() -> bool:
    """Whether somebody at a terminal says yes."""
    if not (sys.stdin.isatty() and sys.stdout.isatty()):
        return False
    print("Make this change? [y/N] ", end="", flush=True)
    return sys.stdin.readline().strip().casefold() in ("y", "yes")
