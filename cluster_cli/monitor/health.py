"""``cluster /health``: the health of the cluster and its groups, and each problem with its cause and next step."""

from __future__ import annotations

from typing import Final

from clussvc import api
from clussvc.model.service_log.lines import format_time
from clussvc.plugin.commands.output import screen
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import Session
from cluster_cli.output import render

NOT_HEALTHY: Final = 13
"""ERROR_INVALID_DATA, as for a validation that fails."""


def show(session: Session) -> Screen:
    """Show the health report. The status is 0 unless the cluster's health is failed or unknown."""
    data = session.call(api.insight.health())
    session.client.notes.clear()  # The problems include them.
    tolerates = "yes" if data["quorum"]["tolerates_node_failure"] else "no"
    rows = (
        (each["name"], "(parallel)" if each["parallel"] else each["node"] or "(none)", *states)
        for each in data["groups"]
        for states in [(each["desired"], each["observed"], each["health"])]
    )
    lines = [
        f"Health of {data['cluster']}, as seen by {data['answered_by']}: {data['health']}. {data['headline']}",
        f"Tolerates one node failure: {tolerates}",
        *(f"Operation {one['number']}: {one['description']}" for one in data.get("operations", ())),
        "",
        *render.HEALTH.lines(rows),
        *_more(data["group_count"] - len(data["groups"]), "groups"),
    ]
    for each in data["problems"]:
        since = f" (since {format_time(each['since_ms'])})" if each["since_ms"] else ""
        lines += ["", f"{each['health'].upper():<9}{each['summary']}{since}"]
        lines += [f"{'':<9}Cause: {each['cause']}", f"{'':<9}{each['next_step']}"]
    lines += _more(data["problem_count"] - len(data["problems"]), "problems")
    status = 0 if data["health"] in ("ok", "degraded") else NOT_HEALTHY
    return Screen(text=screen.printable("\n".join(lines)), data=data, status=status)


def _more(count: int, what: str) -> list[str]:
    return [f"... and {count} more {what}."] if count else []
