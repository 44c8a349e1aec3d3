"""``cluster import``."""

from __future__ import annotations

from pathlib import Path

from clussvc.model.text import read_text
from cluster_cli import pacemaker
from cluster_cli.render import Screen
from cluster_cli.session import Failed, Session
from cluster_cli.syntax import Invocation

FILE_BYTES_MAX = 16 << 20


def run(invocation: Invocation, session: Session) -> Screen:
    """Show what a configuration of Pacemaker would be here; with /yes make it, offline."""
    if invocation.name is None:
        raise Failed(87, "Name the file: cluster import FILE.xml", "bad-argument")
    try:
        with Path(invocation.name).open("rb") as file:
            text = file.read(FILE_BYTES_MAX + 1)
    except OSError as error:
        raise Failed(2, f"{invocation.name} cannot be read: {error.strerror}.", "file-unreadable") from error
    if len(text) > FILE_BYTES_MAX:
        raise Failed(87, f"{invocation.name} is longer than {FILE_BYTES_MAX >> 20} MiB.", "bad-argument")
    try:
        found = pacemaker.translate(read_text(text))
    except ValueError as error:
        raise Failed(87, f"{invocation.name} cannot be used: {error}.", "bad-argument") from error
    lines = [*found.lines(), *found.fencing_lines()]
    if not found.homes:
        lines.append("Nothing of it can be made here.")
    elif invocation.has("yes"):
        session.change_many([*found.changes()])
        lines += ["", "It was made, and is offline. Bring a group online with: cluster group NAME /online"]
    else:
        lines += ["", "Nothing was changed. Make it, offline, by the same command with /yes."]
    return Screen(text="\n".join(lines), data=found.data())
