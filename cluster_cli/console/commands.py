"""Runs or previews the commands of a page, and answers with their outcome and their equivalent in a terminal."""

from __future__ import annotations

import contextlib
import tempfile
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any, Final, cast

from clussvc.admin.client import CommandRefused
from clussvc.admin.packages.hosts import pool
from clussvc.admin.packages.hosts.host import Callbacks
from clussvc.admin.packages.hosts.inside import Parent
from clussvc.admin.packages.manifest import Manifest
from clussvc.api.requests import Change
from clussvc.model.messages import Message, Syntax, render
from clussvc.model.security.risks import Risk
from clussvc.model.security.secrets import MASK
from clussvc.plugin.commands import preview
from clussvc.plugin.commands.output.screen import Screen, printable
from clussvc.plugin.commands.session import CHANGES_AT_ONCE, FAILURES, UsageError, WhatIfStop, report_of
from clussvc.resources.manifests import PACKAGES
from cluster_cli.commands import SUBJECTS, find_subject
from cluster_cli.commands.administration import configuration
from cluster_cli.commands.services import running
from cluster_cli.console import next_steps, previews
from cluster_cli.console.calls import Call, with_labels
from cluster_cli.console.confinement import confined
from cluster_cli.console.session import CancellationAccepted, OperationRuns, PageSession, unknown_request
from cluster_cli.console.transfers import Transfers
from cluster_cli.output.render import labelled_lines

NOTES_MAX: Final = 20
HOSTED_SILENCE_S = 120.0
"""How long the command of an installed package may run without beginning a request, which may itself be slow."""
_NOTHING: Final = Screen(text="", data=None)
_ENCRYPTED: Final = "The backup is encrypted. Enter its passphrase in the form, and review the restore again."


def run(session: PageSession, request: Mapping[str, Any]) -> dict[str, Any]:
    """Run the request's ``commands``. Several are made as one change: all of them or none.

    With ``whatif`` they are only previewed, and with ``echo`` only checked and formatted.
    """
    if not 0 < len(request["commands"]) <= CHANGES_AT_ONCE:
        raise UsageError(f"One change may have 1 to {CHANGES_AT_ONCE} commands.")
    manifest = _installed_package(request["commands"])
    if manifest is None:
        return _run_here(session, request)
    # A wait in the service is silent, and must end before the host counts as hanging.
    follow_s = min(session.follow_s, HOSTED_SILENCE_S * 0.75)
    # A host that is killed cannot delete the files of its request.
    with tempfile.TemporaryDirectory(prefix="transfer-", dir=Path(str(session.socket_path)).parent) as directory:
        answer = pool.call(
            manifest, f"{manifest.package}.commands", _run_in_host, session.identity, request, directory, follow_s,
            callbacks=Callbacks(requests={"progress": lambda: None, "changed": session.on_change}),
            limit_s=HOSTED_SILENCE_S,
        )  # fmt: skip
    return cast("dict[str, Any]", answer)


def _installed_package(commands: Sequence[Mapping[str, Any]]) -> Manifest | None:
    """Return the first installed package that has one of these commands."""
    for command in commands:
        word = str(command["command"]).partition(" ")[0]
        if word not in SUBJECTS and find_subject(word) is not None:
            return PACKAGES.manifest_of(word)
    return None


def _run_in_host(
    parent: Parent, identity: tuple[str, str, str], request: Mapping[str, Any], directory: str, follow_s: float
) -> dict[str, Any]:
    PACKAGES.installed(fresh=True)
    with contextlib.closing(PageSession(*identity)) as session:
        session.on_request = lambda: parent.ask("progress")
        session.on_change = lambda: parent.ask("changed")
        session.follow_s = follow_s
        try:
            return _run_here(session, request, directory)
        except ValueError, TypeError, KeyError:  # Those of the command itself have become plugin-broken.
            raise unknown_request() from None


def _run_here(session: PageSession, request: Mapping[str, Any], directory: str = "") -> dict[str, Any]:
    session.reason = str(request.get("reason", ""))
    session.whatif = bool(request.get("whatif") or request.get("echo"))
    session.accepted = set(map(str, request.get("accept", ())))
    calls: list[Call] = []
    with contextlib.closing(Transfers(session, directory)) as transfers:
        try:
            calls = [Call(command, transfers) for command in request["commands"]]
            session.base_on(request.get("unchanged", ()))
            with confined(str(session.socket_path), transfers.directory):
                screen = _run(session, calls, echo=bool(request.get("echo")))
        except OperationRuns as started:
            return {**reply(session, _NOTHING, _lines(session, calls, _NOTHING)), "operation": started.number}
        except CancellationAccepted:
            screen = _NOTHING
        except FAILURES as error:
            report = report_of(error)
            message = with_labels(transfers.with_names(render(report, Syntax.CONSOLE)), calls)
            message = _ENCRYPTED if report.code == "passphrase-needed" else message
            raise CommandRefused(replace(report, message=Message.of_parts([message], report.fields))) from error
        answer = reply(session, screen, _lines(session, calls, screen), calls)
        answer["notes"] = [with_labels(transfers.with_names(note), calls) for note in answer["notes"]]
        return {**answer, "content": transfers.downloaded()}


def reply(session: PageSession, screen: Screen, command: str, calls: Sequence[Call] = ()) -> dict[str, Any]:
    """Return the outcome of a command in the form that the confirmation dialog shows."""
    text, failed = printable(screen.text), screen.status not in (0, configuration.NOTHING_CHANGED)
    data = screen.data
    if session.whatif and _has(screen, "values"):
        values = previews.by_item(data["values"], session.based_on, [name for call in calls for name in call.assigned])
        data = {**data, "values": previews.with_fields(session, values)}
    return {
        "command": command,
        "text": text,
        "data": data,
        **previews.outlook(session, screen),
        "notes": [*dict.fromkeys(session.notes)][:NOTES_MAX],
        "risks": [risk.to_plain() for risk in _risks(session, screen)],
        "status": screen.status,
        "role": session.needed_role.word,
        "next": next_steps.advised(session),
        "causes": next_steps.causes(session) if failed and not session.whatif else [],
        "problem": printable("\n".join(labelled_lines(screen.failure)) or screen.failure) or text if failed else "",
    }


def _run(session: PageSession, calls: Sequence[Call], *, echo: bool) -> Screen:
    first = calls[0]
    if calls[1:]:
        return _run_together(session, calls)
    if not session.whatif:
        if first.command.effect != "query":
            session.follow_results()
        return running.run(session, lambda: first.run(session))
    if first.command.effect != "change":  # It has no dry run.
        return _NOTHING
    screen, changes = _dry_run(session, first, only_collect=echo)
    if echo:
        return _NOTHING
    return _preview(session, changes) if changes else screen


def _run_together(session: PageSession, calls: Sequence[Call]) -> Screen:
    if any(call.command.effect != "change" for call in calls):
        raise UsageError("Only changes of the configuration can be combined.")
    changes: list[Change] = []
    whatif, session.whatif = session.whatif, True
    for call in calls:
        screen, collected = _dry_run(session, call, only_collect=True)
        if _has(screen, "steps"):
            raise UsageError(f"'{' '.join(call.command.path)}' has several steps, and cannot be combined.")
        changes += collected
    session.whatif = whatif
    if whatif:
        return _preview(session, changes)
    if len(changes) > CHANGES_AT_ONCE:
        raise UsageError(f"These commands make more than {CHANGES_AT_ONCE} changes; run them one by one.")
    session.change_many(changes)
    return Screen(text="", data={"changed": True})


def _dry_run(session: PageSession, call: Call, *, only_collect: bool) -> tuple[Screen, list[Change]]:
    screen, session.only_collects = _NOTHING, only_collect
    with contextlib.suppress(WhatIfStop):
        screen = call.run(session)
    changes, session.collected, session.only_collects = session.collected, [], False
    return screen, changes


def _preview(session: PageSession, changes: Sequence[Change]) -> Screen:
    session.collected = [*changes]
    return preview.what_if(session)


def _lines(session: PageSession, calls: Sequence[Call], screen: Screen) -> str:
    """Return the equivalent commands, with --force if a terminal would refuse them without it."""
    force = bool(_risks(session, screen) or session.accepted)
    values = screen.data["values"] if _has(screen, "values") else ()
    secret = [value["name"].removeprefix(previews.PRIVATE) for value in values if value["new"] == MASK]
    return "\n".join(call.line(reason=session.reason, force=force, secret=secret) for call in calls)


def _risks(session: PageSession, screen: Screen) -> list[Risk]:
    """Return the risks that the dialog shows, and then accepts."""
    impact = screen.data["impact"] if _has(screen, "impact") else None
    simulated = map(Risk.from_plain, impact.get("risks", ()) if impact and session.whatif else ())
    return [*dict.fromkeys((*session.risks, *simulated))]


def _has(screen: Screen, key: str) -> bool:
    return isinstance(screen.data, dict) and key in screen.data
