"""The restart of a group or a resource. That of a parallel group has several steps, and is an operation."""

from __future__ import annotations

from typing import Final

from clussvc import api
from clussvc.api.engine import waits
from clussvc.api.support.owners import Owner
from clussvc.plugin.commands import operations, outcomes
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import Session
from cluster_cli.commands import common

WAIT_S: Final = 20.0
"""How long the restart of a failover group is awaited by default."""
STEP_S: Final = 300.0
"""How long each step of a rolling restart may take, unless the user waits longer."""


def restart(session: Session, kind: str, name: str, node: str | None) -> Screen:
    """Restart the ``group`` or ``resource``, or its instance on a node, and then show its row."""
    is_group = kind == "group"
    shown, name = name, common.instance(session, kind, name, node)
    row = outcomes.single(session.call(Owner.of(kind, name).status()))
    group = row["name" if is_group else "group"]
    if session.call(api.group.restart_steps(group)):
        limit_s = session.bounded_limit_s(STEP_S)
        start = api.group.rolling_restart if is_group else api.resource.rolling_restart
        step_s = None if limit_s is None else max(limit_s, STEP_S)
        return operations.perform(session, start(name, step_s), lambda _: common.table(session, kind, shown))
    session.progress(f"Restarting {kind} '{name}'...\n")
    dependents = waits.online_dependents(session.cluster, [group])
    session.awaited_groups += [group, *dependents]
    session.change(api.group.restart(name) if is_group else api.resource.restart(name))
    outcome = waits.wait_until_restarted(session.cluster, group, row["node"], dependents, session.limit_s(WAIT_S))
    return common.after_start(session, [group], outcomes.with_outcome(*outcome, common.table(session, kind, shown)))
