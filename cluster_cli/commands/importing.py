"""``cluster import``: migrate a Pacemaker configuration."""

from __future__ import annotations

from pathlib import Path

from clussvc.model.user_input.text import read_text
from cluster_cli import pacemaker
from cluster_cli.grammar.syntax import Invocation
from cluster_cli.render import Screen
from cluster_cli.session import CommandFailed, Session

FILE_BYTES_MAX = 16 << 20


def run(invocation: Invocation, session: Session) -> Screen:
    """Show how a Pacemaker configuration translates. With /yes, create its groups and resources, offline."""
    if invocation.name is None:
        raise CommandFailed(87, "Give a file: cluster import FILE.xml", "bad-argument")
    try:
        with Path(invocation.name).open("rb") as file:
            text = file.read(FILE_BYTES_MAX + 1)
    except OSError as error:
        raise CommandFailed(2, f"{invocation.name} cannot be read: {error.strerror}.", "file-unreadable") from error
    if len(text) > FILE_BYTES_MAX:
        raise CommandFailed(87, f"{invocation.name} is larger than {FILE_BYTES_MAX >> 20} MiB.", "bad-argument")
    try:
        found = pacemaker.translate(read_text(text))
    except ValueError as error:
        raise CommandFailed(87, f"{invocation.name} cannot be used: {error}.", "bad-argument") from error
    lines = [*found.lines(), *found.fencing_lines()]
    if not found.groups:
        lines.append("Nothing in it can be imported.")
    elif invocation.has("yes"):
        session.change_many([*found.changes()])
        lines += ["", "The groups were created and are offline. Start one with: cluster group NAME /online"]
    else:
        lines += ["", "Nothing was changed. Repeat the command with /yes to create these groups, offline."]
    return Screen(text="\n".join(lines), data=found.data())
