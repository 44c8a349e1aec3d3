"""``cluster /rebalance``: previews or makes the moves that improve the placement of running groups."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from clussvc import api
from cluster_cli.commands import common, configuration, moving
from cluster_cli.grammar.syntax import Invocation
from cluster_cli.render import Screen
from cluster_cli.session import Session, WaitState

WAIT_S: Final = 20.0
"""How long the moves are awaited without ``/wait``."""


def run(invocation: Invocation, session: Session) -> Screen:
    """Run the command."""
    session.require_level_2_release()
    limit_s = common.wait_timeout(invocation, WAIT_S)
    plan = session.call(api.group.rebalance_plan())
    if not plan["moves"]:
        return Screen(text="No move would improve the placement.", data={**plan, "changed": False})
    if plan["more"]:
        session.note(f"{plan['more']} more moves do not fit into one change. Repeat the command afterwards.")
    lines = [f"  {one['group']}: {one['source']} -> {one['target']}, because {one['because']}" for one in plan["moves"]]
    targets = {one["group"]: one["target"] for one in plan["moves"]}
    dependents = moving.online_dependents(session, [*targets])
    session.refuse_unconfirmed_risks()
    session.progress("Rebalancing...\n")
    session.change(api.group.rebalance(targets))
    if session.whatif:
        preview = configuration.what_if(session)
        text = "\n".join(["Planned moves:", *lines, "", preview.text])
        return replace(preview, text=text, data={**preview.data, **plan})
    progress, reason = moving.wait_until_online(session, [*dict.fromkeys((*targets, *dependents))], limit_s)
    if progress is WaitState.DONE:
        rows = moving.rows_of(session, [*targets])
        reason = next(filter(None, (moving.misplaced(row, target=targets[row["name"]]) for row in rows)), "")
        progress = WaitState.FAILED if reason else progress
    text = "\n".join(["Moved:" if progress is WaitState.DONE else "Requested moves:", *lines])
    return common.with_outcome(progress, reason, Screen(text=text, data={**plan, "changed": True}))
