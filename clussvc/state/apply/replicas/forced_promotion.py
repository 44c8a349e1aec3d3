"""Forced promotion (``/forceleader``) of replicas that are OCF agents.

Their primary resource, of type Leadership, keeps no synchronous set, so its ``in_step`` field is free to name the
forced node. That confines the group to the node, and tells the Leadership resource there to ignore the promotion score.
The resource clears the field before it promotes the replica.
"""

from __future__ import annotations

from dataclasses import replace

from clussvc.model.config import Config
from clussvc.model.facts.replicas.events import ForcedToPrimary, PromotionForced
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.reports import Severity, bad_argument
from clussvc.model.resources.traits import Capability
from clussvc.model.states import MoveCause, ResourceState
from clussvc.state.apply.ownership import with_pending_move
from clussvc.state.checks.eligibility import check_can_own
from clussvc.state.instances import replicas_of
from clussvc.state.resources.known_types import has_capability
from clussvc.state.result import BY_ADMINISTRATOR, Accepted, Result, event_records, with_groups, with_resources


def uses_scores(config: Config, primary: Resource) -> bool:
    """Return whether the replicas that the resource promotes are OCF agents."""
    return any(
        has_capability(config, replica, Capability.PROMOTED_BY_SCORE) for replica in replicas_of(config, primary)[:1]
    )


def force_promotion(config: Config, primary: Resource, node: Node) -> Result:
    """Permit one promotion on ``node`` whatever its score, and start the group there."""
    group = config.groups[primary.group]
    if primary.state is ResourceState.ONLINE and group.owned is not None:
        owner = config.node_name(group.owned)
        return bad_argument(
            "{primary!r} is online on {owner}: move the group to change the primary.", primary=primary.name, owner=owner
        )
    if not primary.persistent_state:
        return bad_argument(
            "{primary!r} is meant to be offline. Bring it online first, then force a node.", primary=primary.name
        )
    online = (replica for replica in replicas_of(config, primary) if replica.state is ResourceState.ONLINE)
    if all(config.groups[replica.group].owned != node.id for replica in online):
        return bad_argument(
            "{primary!r} cannot be forced to {node}: no replica is online there.", primary=primary.name, node=node.name
        )
    forced = with_resources(config, [replace(primary, in_step=(node.id,), term=primary.term + 1)])
    if (bad := check_can_own(forced, group, node.id)) is not None:
        return bad
    # A move is needed even if the group stays on its node: it interrupts a Leadership resource that is waiting for a
    # promotion score.
    moving = with_pending_move(
        group, node.id, MoveCause.OWNERS_CHANGED, ForcedToPrimary(node=node.name, ignores_score=True)
    )
    return Accepted(
        config=with_groups(forced, [moving]),
        records=event_records(
            "copies.forced",
            PromotionForced(node=node.name, resource=primary.name, ignores_score=True),
            kind="resource",
            subject=primary.name,
            because=BY_ADMINISTRATOR,
            severity=Severity.WARNING,
            node=node.name,
        ),
    )
