"""Checks options that only repeat a fact about the named object, such as /node in ``group WEB /delete /node:NODE1``.

Such an option cannot narrow its action. The command runs if the fact is true, and is refused otherwise.
"""

from __future__ import annotations

from clussvc.api.support.owners import Owner
from cluster_cli.cluster_exe.spec import Invocation
from cluster_cli.commands import common
from cluster_cli.session import CommandFailed, Session


def check(invocation: Invocation, session: Session) -> None:
    """Raise CommandFailed unless each redundant option describes the whole named object."""
    kind, name, action = invocation.object, invocation.name, invocation.action.name
    if action == "create":  # A new resource is on the node of its group.
        kind, name = "group", invocation.argument("group")
    if name is None:
        return
    status = common.single(session.call(Owner.of(kind, name).status()))
    for option in invocation.redundant:
        key = "node" if option == "from" else option
        value = invocation.argument(option) or ""
        if status.get("instances"):
            problem = f"is parallel, and /{option} cannot limit /{action} to one instance"
        elif value.casefold() != status[key].casefold():
            problem = f"has the {key} '{status[key]}', not '{value}'"
        else:
            continue
        remedy = f"Nothing was done; correct the command or leave /{option} out."
        raise CommandFailed(87, f"'{status['name']}' {problem}. {remedy}", "bad-syntax")
