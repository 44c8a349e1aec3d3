"""``cluster config``: the whole configuration as a file, and rollback."""

from __future__ import annotations

import json
import shlex
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from clussvc import api
from clussvc.admin.client import POLL_EVENTS_MAX, CommandRefused
from clussvc.api.engine import waits
from clussvc.api.requests import Change, Start
from clussvc.model.security.risks import Risk, RiskKind
from clussvc.model.suggestions import command
from clussvc.model.user_input import units
from clussvc.model.user_input.phrases import abbreviated
from clussvc.model.win32 import Win32
from clussvc.plugin.commands import operations, outcomes
from clussvc.plugin.commands.declaration import argument, change, flag, option, query
from clussvc.plugin.commands.kinds import FILE, GROUP, NODE, TIME, Word
from clussvc.plugin.commands.output import impact
from clussvc.plugin.commands.output.screen import Screen, printable
from clussvc.plugin.commands.session import STATUS_CANCELLED, STATUS_PENDING, CommandFailed, Session, UsageError
from cluster_cli import commands, streams
from cluster_cli.commands import common, properties, yaml_file
from cluster_cli.inputs import history_time
from cluster_cli.output import render

NOTHING_CHANGED: Final = 259
"""ERROR_NO_MORE_ITEMS; the exit code is 3."""
ADOPTION_WAIT_S: Final = 300.0
CONTEXT_EVENTS: Final = 200
"""How many events before and after a time are read to detect timestamps from a wrong clock."""

_PRUNE: Final = flag("--prune", "Delete the objects that are not in the file.")
_PASSPHRASE: Final = option(
    "--passphrase-file", FILE, "The passphrase of an encrypted backup; - is standard input.", "source"
)

properties.declare("config", "cluster")


@query("config export")
@argument("file", FILE, required=False)
@flag("--no-defaults", "Omit the values that equal their defaults.")
def export(session: Session, file: str | None, no_defaults: bool) -> Screen:
    """Write the configuration as YAML, without secrets."""
    from clussvc.admin.document.durations import with_duration_units
    from cluster_cli.inputs import documents

    # Programs and the cluster.exe syntax get the stored names of resource types, and numbers without units.
    aliases = session.linux and not (session.json and file in (None, "", "-"))
    document = session.call(api.configuration.export(defaults=not no_defaults, aliases=aliases))
    if session.linux and file and file != "-":
        _refuse_group_as_file(file, document.get("groups", ()))
    if aliases:
        document = with_duration_units(document, _private_quantities(session))
    return _write(file, "The configuration", document, documents.to_yaml(document), session)


def _refuse_group_as_file(file: str, groups: Iterable[str]) -> None:
    """Raise UsageError if the name of an export's file was probably meant to select a group."""
    if file.casefold() in map(str.casefold, groups):
        raise UsageError(
            f"{file} is a group, but this command writes the whole configuration to a file. For the group's settings,"
            f" run 'cluster group get {shlex.quote(file)}'; for a file of that name, give {shlex.quote(f'./{file}')}."
        )


def group_as_yaml(session: Session, group: str) -> str:
    """Return one group's part of an export. Deploying it as it is changes nothing, and keeps the secrets."""
    from clussvc.admin.document.durations import with_duration_units
    from cluster_cli.inputs import documents

    name = session.call(api.group.status(group))[0]["name"]
    document = session.call(api.configuration.export(defaults=False, aliases=True))
    groups = with_duration_units(document, _private_quantities(session))["groups"]
    if name not in groups:
        raise UsageError(f"'{name}' is an instance. Deploy its parallel group instead.")
    return documents.to_yaml({"groups": {name: groups[name]}})


def _private_quantities(session: Session) -> dict[str, dict[str, units.Quantity]]:
    quantities = {}
    for row in session.call(api.resource_type.types()):
        quantities[row["name"]] = {known["name"].casefold(): units.declared(known) for known in row["private"]}
    return quantities


@query("config schema")
@argument("file", FILE, required=False)
def schema(session: Session, file: str | None) -> Screen:
    """Write the JSON Schema of the configuration, for editors."""
    described = session.call(api.configuration.schema())
    return _write(file, "The schema", described, json.dumps(described, indent=2) + "\n", session)


def _write(name: str | None, what: str, document: Any, text: str, session: Session) -> Screen:
    """Write an export to a file, or show it."""
    from cluster_cli.inputs import documents

    if not name or name == "-":
        return Screen(text=text.rstrip("\n"), data=document)
    if documents.is_backup(name):
        risk = f"{name} is a backup, which an export cannot replace: it has no keys or secrets."
        if not session.asks and not session.confirmed:
            raise CommandFailed(
                Win32.FILE_EXISTS, f"{risk} Choose another name, or delete the file first.", "file-exists"
            )
        session.accept_risks([Risk.of(RiskKind.LOSES_DATA, "overwrites-backup", risk)])
    documents.write(name, text)
    return Screen(text=f"{what} was written to {name}.", data={"file": name})


@change("config apply")
@argument("file", FILE)
@_PRUNE
@yaml_file.VARIABLES
def apply(session: Session, file: str, prune: bool, var: Sequence[str], var_file: str | None) -> Screen:
    """Make the configuration match an exported file.

    The FILE - is standard input. --dry-run shows the difference. If the command waits, it fails unless the groups
    in which it starts resources come online.
    """
    with yaml_file.opened(session, file, var, var_file) as document:
        session.busy("Applying the configuration...")
        return apply_document(session, document, prune)


@change("config import-from")  # "cluster config import" already addresses a cluster called config.
@argument("file", FILE, many=True)
@option("--node", NODE, "For a keepalived.conf: the node of each file, separated by commas.", many=True)
@option("--group", GROUP, "For smb.conf and exports: the new or existing group; by default FILES.")
@option("--address", Word("address/prefix"), "For smb.conf and exports: the address of a new group.")
@option("--disk", Word("device"), "For smb.conf and exports: the shared disk of a new group.")
@option("--mount", Word("directory"), "Where that disk is mounted; by default /srv/GROUP.")
def import_from(session: Session, file: Sequence[str], node: Sequence[str], **options: str | None) -> Screen:
    """Import a configuration of Pacemaker, keepalived, Samba or NFS.

    Groups are created offline, and fence devices disabled. The FILE - is standard input. --dry-run shows the
    translation, and an incomplete one needs --force.
    """
    return commands.importing.run(session, file, {**options, "node": ",".join(node)}, confirmed=True)


@change("config adopt", needs=api.configuration.adopt)
@argument("groups", GROUP, required=False, many=True)
def adopt(session: Session, groups: Sequence[str]) -> Screen:
    """Take over running services without restarting them.

    The offline GROUPS, by default all, come online on the nodes where their services run. This needs maintenance mode.
    """
    session.busy("Probing the nodes...")
    limit_s = session.bounded_limit_s(ADOPTION_WAIT_S)
    # The service goes on after the command has stopped waiting.
    step_limit_s = max(limit_s, ADOPTION_WAIT_S) if limit_s else limit_s
    start = api.configuration.adopt([*groups], step_limit_s)
    planned = operations.plan_of(session, start)
    lines, data = [*planned["notes"]], {**planned["details"]}
    obstacle = data.pop("obstacle")
    if obstacle and not session.whatif:
        raise CommandFailed(Win32.INVALID_STATE, f"{obstacle} Nothing was changed.", "cannot-adopt")
    if data["pacemaker"]:
        lines.append(obstacle)
    if not data["groups"]:
        lines.append("No offline group has running services. Nothing was changed.")
    elif session.whatif:
        session.change_many([Change(*change) for change in planned["changes"]])
        session.preview()
        condition = " once Pacemaker is stopped" if data["pacemaker"] else ""
        lines.append(f"These services can be adopted{condition}. Nothing was changed.")
    else:
        row = operations.complete(session, start, limit_s=limit_s)
        if not row["ended"]:
            message = f"The adoption has not finished yet. {operations.how_to_continue(row)}"
            raise CommandFailed(STATUS_PENDING, message, "not-adopted")
        lines.append("The running services were adopted. Check them, then run: cluster maintenance off")
    return Screen(text="\n".join(lines), data=data | {"changed": bool(data["groups"]) and not session.whatif})


@query("config backup")
@argument("file", FILE)
@_PASSPHRASE
@flag("--unencrypted", "Write the keys and secrets in clear.")
def backup(session: Session, file: str, source: str | None, unencrypted: bool) -> Screen:
    """Write the configuration with all secrets and keys to a file.

    It needs --passphrase-file, which encrypts the file in the age format, or --unencrypted.
    """
    return commands.backups.write(session, file, source, unencrypted=unencrypted)


@change("config restore")
@argument("file", FILE)
@_PRUNE
@_PASSPHRASE
def restore(session: Session, file: str, prune: bool, source: str | None) -> Screen:
    """Restore a backup into the running cluster."""
    document = commands.backups.document_of(session, Path(file).expanduser(), commands.backups.passphrase_in(source))
    session.busy("Restoring the backup...")
    return apply_document(session, document, prune)


@change("config recover", local=True)
@argument("file", FILE)
@_PASSPHRASE
def recover(session: Session, file: str, source: str | None) -> Screen:
    """Recreate the cluster from a backup on this empty machine."""
    named = [f"--cluster={session.target}"] if session.target else []
    if source:
        named.append(f"--passphrase-file={source}")
    return outcomes.done("\n".join(common.service_program(["recover", file, *named], quiet=True)))


def names_file(text: str) -> bool:
    """Return whether a text names a backup, and not an event or a time."""
    return not text.isdecimal() and ("/" in text or text.endswith((".zip", ".age")) or Path(text).is_file())


@change("config rollback")
@argument("when", Word("event|time"))
def rollback(session: Session, when: str) -> Screen:
    """Undo all changes since an event or a time.

    WHEN is a number from the first column of 'cluster events list', a time in UTC such as '2026-12-31 23:59', or an
    age such as 2h.
    """
    if names_file(when):
        raise UsageError(f"{when!r} is a file; restore a backup with 'cluster config restore'.")
    cursor = int(when) if when.isdecimal() else _cursor_at(session, common.converted("WHEN", TIME, when), when)
    if when.isdecimal() and not _is_event(session, cursor):
        message = f"This node has no event {when}, so nothing was changed. {_why_no_event(session, cursor)}"
        raise CommandFailed(Win32.INVALID_STATE, message, "cannot-undo")
    return apply_document(session, {}, False, cursor)


def _is_event(session: Session, cursor: int) -> bool:
    """Return whether the answering node's history has an event with exactly this number."""
    if not 0 < cursor < 10**18:
        return False
    found = session.call(api.event_stream.poll(cursor - 1, 1, 0))["events"]
    return bool(found) and found[0]["cursor"] == cursor


def _why_no_event(session: Session, cursor: int) -> str:
    """Return the missing period that contains this number, or else the likely mistake."""
    if 0 < cursor < 10**18:
        answer = session.call(api.event_stream.poll(cursor - 1, 1, 0))
        if any(period["after"] < cursor for period in answer.get("missing", ())):
            return " ".join(answer["notes"])
    return "Use the number in the column EVENT of 'cluster events list', not the ID. An age needs a unit, as in 30min."


def _cursor_at(session: Session, at_ms: int, text: str) -> int:
    """Return the cursor of the last event up to ``at_ms``. Refuses if a wrong clock makes a change's time ambiguous."""
    from clussvc.model.records import Selection

    early = session.call(api.event_stream.newest(CONTEXT_EVENTS, only=Selection(until_ms=at_ms)))["events"]
    events = early[:1]
    while events and (len(events) <= CONTEXT_EVENTS or events[-CONTEXT_EVENTS]["cursor"] <= early[-1]["cursor"]):
        page, _ = session.client.events(events[-1]["cursor"], limit=POLL_EVENTS_MAX)
        if not page:
            break
        events += page
    event, doubtful = history_time.locate(events, at_ms)
    if changes := [each for each in doubtful if each.get("changes")]:
        listed = "".join(f"\n  {each['cursor']}  {render.event_line(each)}" for each in changes[:10])
        before = f" (the last one before them is {event['cursor']})" if event else ""
        raise CommandFailed(
            Win32.INVALID_PARAMETER,
            f"A node's clock was wrong around {text}, so it is unknown whether these changes came before that "
            f"time:{listed}\nNothing was changed. Name the event to restore: "
            f"cluster config rollback EVENT{before}.",
            "time-ambiguous",
        )
    if event is None:
        raise CommandFailed(
            Win32.INVALID_PARAMETER, f"This node's event history does not reach back to {text}.", "bad-argument"
        )
    if event["cursor"] != early[-1]["cursor"]:
        session.note(
            f"Some events have timestamps from a wrong clock. By their order, {text} is at event {event['cursor']}."
        )
    return int(event["cursor"])


@change("config undo")
@argument("event", Word("event"))
def undo(session: Session, event: str) -> Screen:
    """Undo the one change that an event records.

    EVENT is a number from the first column of 'cluster events list', or 'last' for your own last command.
    """
    last = event.casefold() == "last"
    if not last and not (event.isdecimal() and len(event) <= 18 and (int(event) or not session.linux)):
        raise UsageError(f"{event!r} is not an event; give a number from 'cluster events list', or 'last'.")
    cursor = session.call(api.configuration.last_change(), fresh=True) if last else int(event)
    found = session.call(api.configuration.compare_undo(cursor))
    if found["changed"]:
        session.progress("\n".join([f"Undoing event {cursor}:", *(f"  {each}" for each in found["undone"]), ""]))
    digest = found["digest"]
    requests = api.configuration.undo(cursor, digest), api.configuration.undo_in_steps(cursor, digest)
    return _make_changes(session, found, *requests, undoes=True)


def apply_document(session: Session, document: Any, prune: bool, cursor: int | None = None) -> Screen:
    """Make the configuration match a document, or what it was at an event."""
    found = session.call(api.configuration.compare(document, prune, cursor))
    arguments = document, found["digest"], prune, cursor
    requests = api.configuration.apply(*arguments), api.configuration.apply_in_steps(*arguments)
    return _make_changes(session, found, *requests)


def _make_changes(
    session: Session, found: Mapping[str, Any], at_once: Change, in_steps: Start, *, undoes: bool = False
) -> Screen:
    """Show the difference and apply it: in one log entry if it fits into one, and otherwise as an operation."""
    from clussvc.plugin.commands import preview

    data = {"changed": found["changed"], "values": found["values"]}
    for note in found["notes"]:
        session.note(note)
    data |= {"notes": found["notes"]} if found["notes"] else {}
    if not found["changed"]:
        return Screen(text="Nothing needs to be changed.", data=data, status=NOTHING_CHANGED)
    text = "\n".join(preview.difference(session, found["values"]))
    if session.whatif:
        return preview.screen(session, found)
    data |= {"impact": found["impact"]} if "impact" in found else {}
    risks = [*map(Risk.from_plain, found["impact"].get("risks", ()))]
    # A script needs no confirmation for a harmless undo, just as it needed none for the change itself.
    harmless = undoes and not found["impact"]["risky"] and not found["impact"]["deletes"]
    confirmed = session.confirmed or not session.asks or (harmless and not streams.at_terminal())
    if not confirmed:
        # One question covers the difference and its impact.
        shown = preview.paragraphs([text], impact.sections(found["impact"]) if "impact" in found else [])
        session.progress(f"{printable(shown)}\n")
        if session.json or not (streams.at_terminal() and streams.ask("Make this change?")):
            texts = impact.cut([risk.text for risk in risks]) if session.json else []
            message = " ".join([*texts, "Nothing was changed. Add /yes to make this change."])
            raise CommandFailed(STATUS_CANCELLED, message, "not-confirmed")
        session.accepted.update(risk.id for risk in risks)
        text = ""
    if found["steps"] > 1 or not _make_at_once(session, at_once):
        _make_in_steps(session, at_once, in_steps)
    _note_offline_groups(session, found)
    done = "The change was made."
    screen = Screen(text=f"{text}\n\n{done}" if text else done, data=data)
    started = _started_groups(found) if session.waits and session.timeout_s != 0 else []
    if not started:
        return screen
    session.busy("Waiting for the groups to come online...")
    outcome = waits.wait_for(session.cluster, "group online", started, session.timeout_s)
    return common.after_start(session, started, outcomes.with_outcome(*outcome, screen))


def _note_offline_groups(session: Session, difference: Mapping[str, Any]) -> None:
    """Point out the groups that a change has created and not started."""
    started = _started_groups(difference)
    names = (value for value in difference["values"] if (value["kind"], value["name"]) == ("group", "Name"))
    offline = [value["new"] for value in names if value["old"] is None and value["new"] not in started]
    if offline:
        start = command("group", "start", "NAME" if offline[1:] else offline[0])
        session.note(f"Created, but not started: {abbreviated(offline, 5)}. To start a group: {start}")


def _started_groups(difference: Mapping[str, Any]) -> list[str]:
    """Return the groups in which a change starts resources, and those that it wants online but cannot start."""
    changed = {(value["kind"], value["object"]) for value in difference["values"]}
    groups = []
    for start in difference.get("impact", {}).get("starts", ()):
        # The impact also has the starts of other groups that happen to be failing over. It names instances, as WEB#1.
        objects = [("group", start["group"]), *(("resource", name) for name in start["resources"])]
        if any((kind, name) in changed or (kind, name.rpartition("#")[0]) in changed for kind, name in objects):
            groups.append(start["group"])
    for value in difference["values"]:
        if (value["kind"], value["name"]) == ("group", "PersistentState") and value["new"]:
            groups.append(value["object"])
    return list(dict.fromkeys(groups))


def _make_at_once(session: Session, change: Change) -> bool:
    """Make the change. Return False if it has to wait for a group, such as one whose instances are stopping."""
    try:
        session.change(change)
    except CommandRefused as refused:
        if refused.report.status != Win32.HOST_NODE_NOT_GROUP_OWNER:
            raise
        return False
    return True


def _make_in_steps(session: Session, at_once: Change, start: Start) -> None:
    from clussvc.admin.operations.client import fits_into_log

    session.guard_previous_release(at_once)
    is_too_large = not fits_into_log(start)
    if is_too_large:
        session.print_warning(
            "Note: The document is too large for an operation, so this command makes the steps itself. If it is "
            "interrupted, repeat it."
        )
    operations.complete(session, start, in_client=is_too_large)
