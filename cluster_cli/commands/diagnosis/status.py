"""``cluster status``: the health of the cluster on one screen, or that of one group."""

from __future__ import annotations

import sys
import time
from dataclasses import replace
from typing import Any, Final

from clussvc import api
from clussvc.plugin.commands.declaration import argument, flag, query
from clussvc.plugin.commands.kinds import GROUP
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import STATUS_UNHEALTHY, Session, UsageError
from cluster_cli.output import overview, terminal

FULL_LINES_MAX: Final = 5_000
"""How many groups and problems ``--full`` requests."""


@query("status")
@argument("group", GROUP, required=False)
@flag("--full", "Show everything, instead of what fits one screen.")
@flag("--check", "Exit with code 3 unless the health is ok.")
@flag("--check-online", "Exit with code 3 unless the group is online. A stopped group passes --check.")
@flag("--quiet", "Print nothing.", "-q")
def status(session: Session, group: str | None, full: bool, check: bool, check_online: bool, quiet: bool) -> Screen:
    """Show the health of the cluster or of one group.

    The overview has the quorum, the nodes, the groups with their addresses, replication, and the problems with their
    next steps. The worst come first. On a terminal, it fits one screen.
    """
    if check_online and not group:
        raise UsageError("Name the group that must be online.")
    screen = of_group(session, group) if group else _of_cluster(session, full=full)
    if (check and screen.data["health"] != "ok") or (check_online and screen.data["observed"] != "Online"):
        screen = replace(screen, status=STATUS_UNHEALTHY)
    return replace(screen, text="") if quiet else screen


def _of_cluster(session: Session, *, full: bool) -> Screen:
    fits_screen = terminal.is_terminal(sys.stdout) and not full and not session.json
    size = terminal.size(sys.stdout) if fits_screen else None
    notes = session.client.notes
    notes_of_connection = len(notes)
    found = session.call(api.insight.health(FULL_LINES_MAX if size is None else 2 * size[1]))
    # The answers' notes on lost quorum and maintenance mode repeat problems, and would push the head off the screen.
    del notes[notes_of_connection:]
    return Screen(text="\n".join(overview.overview(found, session.paint, size)), data=found)


def of_group(session: Session, name: str) -> Screen:
    """Show one group with its resources and problems."""
    found = session.call(api.group.health(name))
    owners = session.call(api.group.owners(name))
    shown: dict[str, Any] = {**found}
    if replicas := found.get("replica_group"):
        shown["replication"] = overview.replication_of(session.call(api.group.health(replicas)))
    lines = overview.group_details(shown, owners, shown.get("at_ms") or time.time_ns() // 1_000_000, session.paint)
    return Screen(text="\n".join(lines), data={**found, "preferred_owners": owners})
