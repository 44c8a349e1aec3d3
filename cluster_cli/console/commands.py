"""Runs the ``cluster`` command lines of a page, so that the command that a page shows is exactly what runs."""

from __future__ import annotations

import contextlib
import shlex
from collections.abc import Mapping, Sequence
from typing import Any, Final

from clussvc.api.requests import Change
from clussvc.model.security.secrets import MASK, looks_secret, masked_text
from cluster_cli import render
from cluster_cli.commands import configuration, preview
from cluster_cli.console import allowed, conflicts, quantities
from cluster_cli.execution import run_command, with_secrets
from cluster_cli.grammar.properties import values_of
from cluster_cli.grammar.spec import Invocation
from cluster_cli.grammar.syntax import parse
from cluster_cli.session import CHANGES_AT_ONCE, CommandFailed, Session

NOTES_MAX: Final = 20


class _Collected(Exception):
    """Ends one command of several once its changes have been collected."""


class PageSession(Session):
    """The session of one request. It keeps the notes of commands, and passes on the values that a form showed."""

    shown: conflicts.Shown = ()
    collecting = False

    def change(self, change: Change) -> None:
        super().change(conflicts.with_expected_values(self.shown, change))

    def note(self, sentence: str) -> None:
        self._notes.append(sentence)

    def advise(self, sentence: str) -> None:
        del sentence

    def preview(self) -> Any:
        if self.collecting:
            raise _Collected
        return super().preview()


def run(session: PageSession, lines: Sequence[Sequence[object]], request: Mapping[str, Any]) -> dict[str, Any]:
    """Run commands, preview them (``whatif``), or only check and format them (``echo``).

    Several commands are made as one change: all of them or none.
    """
    words = [[quantities.word_of(each) for each in line] for line in lines]
    if not 0 < len(words) <= CHANGES_AT_ONCE:
        raise CommandFailed(87, f"One change may have 1 to {CHANGES_AT_ONCE} commands.", "bad-argument")
    commands = [parse(each) for each in words]
    for each in commands:
        allowed.check_command(each)
    commands = [*map(with_secrets, commands)]
    session.shown = request.get("unchanged", ())
    session.reason, session.whatif = commands[0].argument("reason") or "", bool(request.get("whatif"))
    conflicts.require_unchanged(session, session.shown)
    if request.get("echo"):
        screen = render.Screen(text="", data=None)
    else:
        screen = _run_together(session, commands) if commands[1:] else run_command(commands[0], session)
    return reply(session, screen, "\n".join(map(_shown_command, words, commands)))


def reply(session: Session, screen: render.Screen, command: str) -> dict[str, Any]:
    """Return the outcome of a command in the form that the confirmation dialog shows."""
    text, failed = render.printable(screen.text), screen.status not in (0, configuration.NOTHING_CHANGED)
    data = screen.data
    if session.whatif and isinstance(data, dict) and "values" in data:
        data = {**data, "values": quantities.with_fields(session, data["values"])}
    return {
        "command": command,
        "text": text,
        "data": data,
        "notes": [*dict.fromkeys(session.notes)][:NOTES_MAX],
        "status": screen.status,
        "problem": render.printable(screen.failure) or text if failed else "",
    }


def _run_together(session: PageSession, commands: Sequence[Invocation]) -> render.Screen:
    changes: list[Change] = []
    whatif, session.whatif, session.collecting = session.whatif, True, True
    for command in commands:
        with contextlib.suppress(_Collected):
            run_command(command, session)
        changes, session.collected = [*changes, *session.collected], []
    session.whatif, session.collecting = whatif, False
    if whatif:
        session.collected = changes
        return preview.what_if(session)
    session.change_many(changes)
    return render.Screen(text="", data={"changed": True})


def _shown_command(words: Sequence[str], command: Invocation) -> str:
    """Format a command for a shell, with its secrets masked."""
    marked = {each.casefold() for each in values_of(command).secret}
    credential = command.argument("credential")

    def masked(word: str) -> str:
        if credential and word.endswith(f":{credential}"):
            return word.removesuffix(credential) + MASK
        name, sign, value = word.partition("=")
        secret = name.casefold() in marked or (name.isidentifier() and looks_secret(name, value))
        return f"{name}={MASK}" if sign and secret else masked_text(word)

    return shlex.join(["cluster", *map(masked, words)])
