"""What a command does itself if the answering node runs release 0.5.0: assess risks, and filter the service log."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from clussvc import api
from clussvc.admin.client import ClusterClient, CommandRefused
from clussvc.api.requests import Change, declaration_of
from clussvc.model.security.risks import Risk, RiskKind, kind_of_caution
from clussvc.model.service_log.lines import LogLine
from clussvc.model.win32 import Win32
from clussvc.plugin.commands.session import CommandFailed, Session


def risks_of(client: ClusterClient, change: Change) -> list[Risk]:
    """Return the risks in the node's preview, or a general one for a change whose preview does not show them."""
    if change.is_a(api.node.fence, api.node.confirm_down, api.resource.force_leader, api.operation.abandon):
        text = f"The contacted node runs the previous release, which cannot assess {declaration_of(change).name}."
        return [Risk.of(RiskKind.LOSES_DATA, "not-assessed", text)]
    try:
        if change.is_a(api.configuration.apply):
            document, _, prune, cursor = map(change.argument, declaration_of(change).parameters)
            impact = client.send(api.configuration.compare(document, bool(prune), cursor))["impact"]
        elif change.is_a(api.configuration.undo):
            impact = client.send(api.configuration.compare_undo(change.argument("cursor")))["impact"]
        else:
            changes = change.argument("changes") if change.is_a(api.cluster.change_many) else [change]
            impact = client.send(api.configuration.suppose(changes))["impact"]
    except CommandRefused:
        return []  # The change itself is refused for the same reason.
    risky = (warning for warning in impact["warnings"] if warning["risky"])
    return [Risk.of(kind_of_caution(warning["code"]), warning["code"], warning["text"]) for warning in risky]


def log_lines_about(session: Session, name: str, lines: Iterable[LogLine]) -> list[LogLine]:
    """Return the lines about a resource, or about a group and its resources, including their instances."""
    rows: list[Mapping[str, Any]] = [*session.call(api.group.status()), *session.call(api.resource.status())]
    named = [row for row in rows if name.casefold() in (row["name"].casefold(), row.get("group", "").casefold())]
    if not named:
        raise CommandFailed(Win32.RESOURCE_NOT_FOUND, f"There is no group or resource {name!r}.", "resource-not-found")
    keys = {member[key] for row in named for member in (row, *row["instances"]) for key in ("name", "id")}
    return [line for line in lines if not keys.isdisjoint(line.fields.values())]
