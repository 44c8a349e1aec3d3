"""``cluster config adopt``: bring offline groups online on the nodes where their services already run."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from clussvc import api
from clussvc.api.requests import Change
from cluster_cli.commands.administration import operation
from cluster_cli.output.render import Screen
from cluster_cli.session import STATUS_PENDING, CommandFailed, Session

WAIT_S: Final = 300.0


def adopt(session: Session, names: Sequence[str]) -> Screen:
    """Probe all nodes, and take over the running services without restarting them."""
    limit_s = session.limit_s(WAIT_S)
    # The service goes on after the command has stopped waiting.
    step_limit_s = max(limit_s, WAIT_S) if limit_s and session.level >= 3 else limit_s
    start = api.configuration.adopt([*names], step_limit_s)
    planned = operation.plan_of(session, start)
    lines, data = [*planned["notes"]], {**planned["details"]}
    obstacle = data.pop("obstacle")
    if obstacle and not session.whatif:
        raise CommandFailed(5023, f"{obstacle} Nothing was changed.", "cannot-adopt")
    if data["pacemaker"]:
        lines.append(obstacle)
    if not data["groups"]:
        lines.append("No offline group has running services. Nothing was changed.")
    elif session.whatif:
        session.change_many([Change(*change) for change in planned["changes"]])
        session.preview()
        condition = " once Pacemaker is stopped" if data["pacemaker"] else ""
        lines.append(f"These services can be adopted{condition}. Nothing was changed.")
    else:
        row = operation.complete(session, start, limit_s=limit_s)
        if not row["ended"]:
            message = f"The adoption has not finished yet. {operation.how_to_continue(row)}"
            raise CommandFailed(STATUS_PENDING, message, "not-adopted")
        lines.append("The running services were adopted. Check them, then run: cluster maintenance off")
    return Screen(text="\n".join(lines), data=data | {"changed": bool(data["groups"]) and not session.whatif})
