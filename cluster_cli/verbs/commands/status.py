"""``cluster status``: the health of the cluster on one screen, or that of one group."""

from __future__ import annotations

import sys
import time
from typing import Final

import click

from clussvc import api
from clussvc.api import requests
from cluster_cli.render import Screen
from cluster_cli.session import CommandFailed
from cluster_cli.verbs import overview, terminal
from cluster_cli.verbs.call import Call
from cluster_cli.verbs.errors import ExitCode
from cluster_cli.verbs.parameters import GROUP, Query, argument, flag

FULL_LINES_MAX: Final = 5_000
"""How many groups and problems ``--full`` requests."""


@click.command("status", cls=Query)
@argument("group", GROUP, required=False)
@flag("--full", "Show everything, instead of what fits one screen.")
@flag("--check", "Exit with code 3 unless the health is ok.")
def status(call: Call, group: str | None, full: bool, check: bool) -> Screen:
    """Show the health of the cluster or of one group.

    The overview has the quorum, the nodes, the groups with their addresses, replication, and the problems with their
    next steps. The worst come first. On a terminal, it fits one screen.
    """
    screen = of_group(call, group) if group else _of_cluster(call, full=full)
    if check and screen.data["health"] != "ok":
        call.exit_code = ExitCode.UNHEALTHY
    return screen


def _of_cluster(call: Call, *, full: bool) -> Screen:
    fits_screen = terminal.is_terminal(sys.stdout) and not full and not call.session.json
    size = terminal.size(sys.stdout) if fits_screen else None
    notes = call.session.client.notes
    notes_of_connection = len(notes)
    found = health(call, api.insight.health(FULL_LINES_MAX if size is None else 2 * size[1]))
    # The answers' notes on lost quorum and maintenance mode repeat problems, and would push the head off the screen.
    del notes[notes_of_connection:]
    return Screen(text="\n".join(overview.overview(found, call.paint, size)), data=found)


def of_group(call: Call, name: str) -> Screen:
    """Show one group with its resources and problems."""
    found = health(call, api.group.health(name))
    owners = call.session.call(api.group.owners(name))
    shown = dict(found)
    if replicas := found.get("replica_group"):
        shown["replication"] = overview.replication_of(call.session.call(api.group.health(replicas)))
    lines = overview.group_details(shown, owners, time.time_ns() // 1_000_000, call.paint)
    return Screen(text="\n".join(lines), data={**found, "preferred_owners": owners})


def health(call: Call, query: requests.Query[requests.R]) -> requests.R:
    """Query the health. Raises CommandFailed if the node's release does not report it."""
    if call.session.call(api.cluster.version()).get("level_max", 0) < 2:
        message = "The answering node runs an earlier release, which does not report health"
        raise CommandFailed(
            50, f"{message}; use 'cluster group list --all' and 'cluster node list --all'.", "not-supported"
        )
    return call.session.client.send(query)
