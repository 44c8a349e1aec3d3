"""The risks of a change that goes to a node of release 0.5.0, which refuses none itself."""

from __future__ import annotations

from clussvc import api
from clussvc.admin.client import ClusterClient, CommandRefused
from clussvc.api.requests import Change, declaration_of
from clussvc.model.security.risks import Risk, RiskKind, kind_of_caution


def risks_of(client: ClusterClient, change: Change) -> list[Risk]:
    """Return the risks in the node's preview, or a general one for a change whose preview does not show them."""
    if change.is_a(api.node.fence, api.node.confirm_down, api.resource.force_leader, api.operation.abandon):
        text = f"The answering node runs the previous release, which cannot assess {declaration_of(change).name}."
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
