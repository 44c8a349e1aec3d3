"""``cluster /export``, ``/apply``, ``/restore`` and ``/undo``: the whole configuration as a file, and rollback."""

from __future__ import annotations

import json
import time
from collections.abc import Callable, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

from clussvc import api
from clussvc.admin.client import CommandRefused
from clussvc.model.errors import ClusterError
from clussvc.model.records import Selection
from clussvc.model.reports import Report
from cluster_cli import differences, documents, history_time, impact, render
from cluster_cli.commands import insight, maintenance
from cluster_cli.grammar.syntax import Invocation
from cluster_cli.render import Screen
from cluster_cli.session import STATUS_CANCELLED, CommandFailed, Session, report_of_error

NOTHING_CHANGED: Final = 259
"""ERROR_NO_MORE_ITEMS; the exit code is 3."""
STEPS_MAX: Final = 5_000
"""Limit on the steps (log entries) of one apply. It is more than the largest configuration needs."""
INSTANCES_STOP_S: Final = 300.0
"""How long the deletion of a parallel group waits for its instances to stop."""
PLACEMENT_S: Final = 5.0
"""How long a move of resources waits for a new group to get its owner."""
GROUP_NOT_READY: Final = 5016
RETRY_S: Final = 0.2
CONTEXT_EVENTS: Final = 200
"""How many events before and after a time are read to detect timestamps from a wrong clock."""

_Step = Callable[[Mapping[str, Any]], None]
"""Makes the first step of a difference."""
_Compare = Callable[[], Mapping[str, Any]]
"""Returns the difference that is left."""


def export(invocation: Invocation, session: Session) -> Screen:
    """Write the configuration to a file, or show it."""
    if invocation.has("schema"):
        return _export_schema(invocation.argument("export"), session)
    if invocation.has("nodefaults") and not session.has_impact:
        message = "The answering node runs an earlier release, which always exports the defaults; omit /nodefaults."
        raise CommandFailed(50, message, "not-supported")
    name = invocation.argument("export")
    options = {"defaults": False} if invocation.has("nodefaults") else {}
    prints_data = session.json and name in (None, "", "-")
    if session.has_impact and not (session.stored_names or prints_data):
        options["aliases"] = True
    document = session.call(api.configuration.export(**options))
    return _write(name, "The configuration", document, documents.to_yaml(document), session)


def _export_schema(name: str | None, session: Session) -> Screen:
    try:
        schema = session.call(api.configuration.schema())
    except AttributeError as error:
        message = "The answering node runs an earlier release, which has no schema; upgrade it first."
        raise CommandFailed(50, message, "not-supported") from error
    return _write(name, "The schema", schema, json.dumps(schema, indent=2) + "\n", session)


def _write(name: str | None, what: str, document: Any, text: str, session: Session) -> Screen:
    """Write an export to a file, or show it."""
    if not name or name == "-":
        return Screen(text=text.rstrip("\n"), data=document)
    if documents.is_backup(name):
        risk = f"{name} is a backup, which an export cannot replace: it has no keys or secrets."
        if session.on_risk == "refuse":
            raise CommandFailed(80, f"{risk} Choose another name, or delete the file first.", "file-exists")
        session.accept_risks([risk])
    documents.write(name, text)
    return Screen(text=f"{what} was written to {name}.", data={"file": name})


def apply(invocation: Invocation, session: Session) -> Screen:
    """Show the difference from a file, and apply it after confirmation."""
    name = invocation.argument("apply") or ""
    return _apply_document(invocation, session, documents.read(name), invocation.has("prune"))


def restore(invocation: Invocation, session: Session) -> Screen:
    """Restore the configuration as it was at an event, at a time, or in a backup."""
    text = invocation.argument("restore") or ""
    if not text.isdecimal() and ("/" in text or text.endswith((".zip", ".age")) or Path(text).is_file()):
        document = _backup_document(Path(text).expanduser(), maintenance.passphrase_of(invocation), session)
        return _apply_document(invocation, session, document, invocation.has("prune"))
    if invocation.has("passphrasefile"):
        message = f"/passphrasefile needs a backup file, but {text} is not a file; check its name."
        raise CommandFailed(87, message, "bad-argument")
    if invocation.has("prune"):
        session.note("/prune was not needed: restoring to an event always deletes what was created later.")
    cursor = int(text) if text.isdecimal() else _cursor_at(session, insight.time_argument(invocation, "restore"), text)
    if text.isdecimal() and session.on_risk == "warn" and not is_event(session, cursor):
        session.print_warning(
            f"Warning: This node has no event {cursor}. The target is the configuration before all events with a "
            "higher number. An event's ID, such as 1135, is not its number."
        )
    return _apply_document(invocation, session, {}, False, cursor)


def is_event(session: Session, cursor: int) -> bool:
    """Return whether the answering node's history has an event with exactly this number."""
    if not 0 < cursor < 10**18:
        return False
    found = session.call(api.event_stream.poll(cursor - 1, 1, 0))["events"]
    return bool(found) and found[0]["cursor"] == cursor


def _cursor_at(session: Session, at_ms: int, text: str) -> int:
    """Return the cursor of the last event up to ``at_ms``. Refuses if a wrong clock makes a change's time ambiguous."""
    early = session.call(api.event_stream.newest(CONTEXT_EVENTS, only=Selection(until_ms=at_ms)))["events"]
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
        raise CommandFailed(
            87,
            f"A node's clock was wrong around {text}, so it is unknown whether these changes came before that "
            f"time:{listed}\nNothing was changed. Name the event to restore: cluster /restore:CURSOR{before}.",
            "time-ambiguous",
        )
    if event is None:
        raise CommandFailed(87, f"This node's event history does not reach back to {text}.", "bad-argument")
    if event["cursor"] != early[-1]["cursor"]:
        session.note(
            f"Some events have timestamps from a wrong clock. By their order, {text} is at event {event['cursor']}."
        )
    return int(event["cursor"])


def _backup_document(path: Path, passphrase: str | None, session: Session) -> Any:
    from clussvc.admin.document import with_secrets
    from clussvc.admin.restore.restoring import document_of_backup
    from clussvc.setup.backup import read_backup

    backup = read_backup(path, passphrase)
    if passphrase is not None and not backup.encrypted:
        session.note(f"The passphrase was not used, because {path} is not encrypted.")
    config = backup.config
    if config.cluster != session.call(api.cluster.status())["id"]:
        remedy = "Use /recover on an empty machine, or /export there and /apply here"
        raise CommandFailed(
            13, f"{path} is a backup of another cluster ({config.name}); nothing was changed. {remedy}.", "bad-backup"
        )
    # Nodes before 0.3.0 refuse the section "identifiers", which marks a document as a backup.
    recent = session.call(api.cluster.version()).get("level_max", 0) >= 2
    return document_of_backup(config) if recent else with_secrets(config)


def undo(invocation: Invocation, session: Session) -> Screen:
    """Undo the change of one event, or the caller's last command."""
    last = (invocation.argument("undo") or "").casefold() == "last"
    cursor = 0 if last else insight.number_argument(invocation, "undo", 0)
    if not session.has_impact:
        message = "The answering node runs an earlier release, which cannot undo a single change; see /restore."
        raise CommandFailed(50, message, "not-supported")
    cursor = session.call(api.configuration.last_change(), fresh=True) if last else cursor
    found = session.call(api.configuration.compare_undo(cursor))
    if found["changed"]:
        session.progress("\n".join([f"Undoing event {cursor}:", *(f"  {each}" for each in found["undone"]), ""]))

    def step(plan: Mapping[str, Any]) -> None:
        session.change(api.configuration.undo(cursor, plan["digest"], plan is not found))

    return _make_changes(
        invocation, session, found, step, lambda: session.call(api.configuration.compare_undo(cursor, True))
    )


def _apply_document(invocation: Invocation, session: Session, document: Any, *how: Any) -> Screen:
    found = session.call(api.configuration.compare(document, *how))
    brief = {"brief": True} if "brief" in found else {}
    return _make_changes(
        invocation,
        session,
        found,
        lambda plan: session.change(api.configuration.apply(document, plan["digest"], *how)),
        lambda: session.call(api.configuration.compare(document, *how, **brief)),
    )


def _make_changes(
    invocation: Invocation, session: Session, found: Mapping[str, Any], step: _Step, compare: _Compare
) -> Screen:
    """Show the difference and apply it, in one log entry if it fits into one."""
    data = {"changed": found["changed"], "values": found["values"]}
    for note in found["notes"]:
        session.note(note)
    data |= {"notes": found["notes"]} if found["notes"] else {}
    if not found["changed"]:
        return Screen(text="Nothing needs to be changed.", data=data, status=NOTHING_CHANGED)
    text = "\n".join(differences.lines(found["values"]))
    if session.whatif:
        return _what_if_screen(found)
    data |= {"impact": found["impact"]} if "impact" in found else {}
    risks = impact.risks(found["impact"]) if "impact" in found else []
    # A script needs no confirmation for a harmless undo, just as it needed none for the change itself.
    harmless = invocation.has("undo") and not risks and not found["impact"]["deletes"]
    confirmed = invocation.has("yes") or (harmless and not impact.at_terminal())
    if confirmed or session.on_risk == "refuse":
        session.accept_risks(risks)
    if not confirmed:
        # One question covers the difference and its impact.
        shown = insight.paragraphs([text], impact.sections(found["impact"]) if "impact" in found else [])
        session.progress(f"{render.printable(shown)}\n")
        if session.json or not (impact.at_terminal() and impact.ask("Make this change?")):
            message = " ".join([*(risks if session.json else ()), "Nothing was changed. Add /yes to make this change."])
            raise CommandFailed(STATUS_CANCELLED, message, "not-confirmed")
        text = ""
    _apply_steps(found, step, compare)
    done = "The change was made."
    return Screen(text=f"{text}\n\n{done}" if text else done, data=data)


def _apply_steps(found: Mapping[str, Any], step: _Step, compare: _Compare) -> None:
    """Apply the difference step by step. An error after the first step reports how many steps were made."""
    steps = found["steps"]
    done, since_s = 0, time.monotonic()
    try:
        while found["changed"]:
            try:
                step(found)
                done, since_s = done + 1, time.monotonic()
                if found["steps"] <= 1:
                    return
            except CommandRefused as refused:
                if time.monotonic() - since_s >= _retry_timeout_s(refused.report):
                    raise
                time.sleep(RETRY_S)
            if done >= STEPS_MAX:
                raise CommandFailed(
                    5023, "The configuration keeps changing while it is applied.", "configuration-changed"
                )
            found = compare()
    except (CommandRefused, ClusterError, CommandFailed) as problem:
        if not done:
            raise
        report = report_of_error(problem) if isinstance(problem, ClusterError) else problem.report
        reason = report.message.replace("nothing was done", "this step was not made")
        message = (
            f"The change was made only in part: {done} of {steps} steps are done and stay in effect. The next one"
            f" failed: {reason}\nRepeat the command to see what is left."
        )
        raise CommandRefused(replace(report, message=message)) from problem


def _retry_timeout_s(refusal: Report) -> float:
    """Return how long to retry a refused step that is waiting for the effect of the previous one."""
    if refusal.status != GROUP_NOT_READY:
        return 0.0
    return INSTANCES_STOP_S if "(Group.delete " in refusal.message else PLACEMENT_S


def what_if(session: Session) -> Screen:
    """Show what the command's collected changes would do (``/whatif``)."""
    found = session.preview()
    for note in found["notes"]:
        session.note(note)
    return _what_if_screen(found)


def _what_if_screen(found: Mapping[str, Any]) -> Screen:
    """Show what would change, and the consequences."""
    if not found["changed"]:
        return Screen(text="Nothing would be changed.", data=found)
    values = [*differences.lines(found["values"])]
    head = ["Nothing was changed. What would change:", "", *values] if values else ["Nothing was changed."]
    simulated = found["what_if"]
    if "impact" not in found:  # The node runs an earlier release.
        return Screen(text="\n".join(head) + f"\n\n{insight.describe_consequences(simulated).lstrip()}", data=found)
    parts = [
        *impact.sections(found["impact"]),
        ("What would happen:", simulated["steps"]),
        ("Later:", simulated["later"]),
    ]
    return Screen(text=insight.paragraphs(head, parts), data=found)
