"""``cluster maintenance`` and ``cluster rebalance``."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Final

from clussvc import api
from clussvc.api.engine import waits
from clussvc.api.support.arguments import assigned
from clussvc.plugin.commands import outcomes
from clussvc.plugin.commands.declaration import IGNORED, change, flag, option, together
from clussvc.plugin.commands.kinds import GROUP, NODE, RESOURCE, Amount
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import Session, UsageError, WaitState
from cluster_cli import commands
from cluster_cli.commands.services import moving

HOLD_S: Final = 3_600
REBALANCE_WAIT_S: Final = 80.0
"""The time of one move, after a queue of slow ones under the automatic limit."""

_SCOPE: Final = together(
    *(
        option(f"--{kind.name}", kind, f"Only for this {kind.name}, not for the whole cluster.")
        for kind in (GROUP, NODE, RESOURCE)
    )
)


@change("maintenance on", needs=api.upkeep.hold)
@_SCOPE
@option("--for", Amount("duration", "s", maximum=999_999), "End it after this time; 1h by default.", "duration_s")
def on(session: Session, duration_s: int | None, **scope: str | None) -> Screen:
    """Start maintenance mode."""
    kind, name = _object(scope)
    if kind == "resource" and duration_s:
        raise UsageError("--for cannot be combined with --resource, whose maintenance mode has no time limit.")
    return hold(session, kind, name, duration_s or HOLD_S)


@change("maintenance off", needs=api.upkeep.hold)
@_SCOPE
def off(session: Session, **scope: str | None) -> Screen:
    """End maintenance mode."""
    return hold(session, *_object(scope), 0)


def _object(scope: Mapping[str, str | None]) -> tuple[str, str | None]:
    named = [(kind, name) for kind, name in scope.items() if name]
    if named[1:]:
        raise UsageError("Give only one of --group, --node and --resource.")
    return named[0] if named else ("cluster", None)


def hold(session: Session, kind: str, name: str | None, seconds: int) -> Screen:
    """Start maintenance mode, or end it with 0 seconds."""
    if kind == "resource":
        session.change(api.resource.set_properties(name or "", [assigned("MaintenanceMode", int(seconds > 0))], []))
        return commands.resource.status(session, name, None)
    notes = session.change(api.upkeep.hold(kind, name or "", seconds))
    session.client.notes.clear()
    # Run any query, because its answer carries the notes on what is in maintenance mode.
    session.call(api.cluster.version())
    if notes and not seconds:  # There was nothing to end.
        return outcomes.done(notes[0])
    return outcomes.done(
        "Maintenance mode is on: automatic restarts and failovers are off, even if a node fails.\nCommands still "
        "work, a node without quorum still stops its resources, and an unreachable node is still fenced."
        if seconds
        else "Maintenance mode has ended. Resources that are unhealthy now count as failed."
    )


@change("rebalance", needs=api.group.rebalance)
@flag("--all", "Consider all groups, which is the default.", IGNORED)
def rebalance(session: Session) -> Screen:
    """Move running groups to better nodes.

    Each move interrupts the group and its firm dependents. --dry-run shows the moves with their reasons.
    """
    from clussvc.plugin.commands import preview

    limit_s = session.limit_s(REBALANCE_WAIT_S)
    plan = session.call(api.group.rebalance_plan())
    if not plan["moves"]:
        return Screen(text="No move would improve the placement.", data={**plan, "changed": False})
    if plan["more"]:
        session.note(f"{plan['more']} more moves do not fit into one change. Repeat the command afterwards.")
    lines = [f"  {one['group']}: {one['source']} -> {one['target']}, because {one['because']}" for one in plan["moves"]]
    targets = {one["group"]: one["target"] for one in plan["moves"]}
    dependents = waits.online_dependents(session.cluster, [*targets])
    session.progress("Rebalancing...\n")
    session.change(api.group.rebalance(targets))
    if session.whatif:
        previewed = preview.what_if(session)
        text = "\n".join(["Planned moves:", *lines, "", previewed.text])
        return replace(previewed, text=text, data={**previewed.data, **plan})
    progress, reason = moving.wait_until_online(session, [*dict.fromkeys((*targets, *dependents))], limit_s)
    if progress is WaitState.DONE:
        rows = waits.rows_of(session.cluster, [*targets])
        reason = next(filter(None, (moving.misplaced(row, target=targets[row["name"]]) for row in rows)), "")
        progress = WaitState.FAILED if reason else progress
    text = "\n".join(["Moved:" if progress is WaitState.DONE else "Requested moves:", *lines])
    return outcomes.with_outcome(progress, reason, Screen(text=text, data={**plan, "changed": True}))
