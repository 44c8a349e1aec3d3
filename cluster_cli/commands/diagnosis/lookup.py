"""``cluster lookup``: the meanings of the codes and names that the cluster reports."""

from __future__ import annotations

from clussvc.model.win32 import Win32
from clussvc.plugin.commands.declaration import argument, query
from clussvc.plugin.commands.kinds import TEXT
from clussvc.plugin.commands.output import layout
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import CommandFailed, Session


@query("lookup")
@argument("pattern", TEXT, required=False)
def lookup(session: Session, pattern: str | None) -> Screen:
    """Show the meaning of a code, an event name or number, or an exit code.

    It knows the codes of errors, problems, risks, warnings and facts, and the names in the service log. PATTERN may
    contain wildcards. The command needs no running cluster.
    """
    from cluster_cli.commands.diagnosis.meanings import all_entries

    entries = [entry for entry in all_entries() if entry.matches((pattern or "*").casefold())]
    if not entries:
        message = f"No code, event or exit code matches {pattern!r}; 'cluster lookup' lists them all."
        raise CommandFailed(Win32.NOT_FOUND, message, "code-not-found")
    lines = layout.table(("KIND", "NAME", "NUMBER", "MEANING"), [entry.cells() for entry in entries], session.paint)
    return Screen(text="\n".join(lines), data=[entry._asdict() for entry in entries])
