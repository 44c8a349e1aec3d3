"""``/forceleader`` for a Leadership of OCF agents, from functional level 2 on.

Such a Leadership keeps no set of in-sync nodes, so ``in_step`` is free to name the forced node. That confines the group
to the node, and tells the Leadership there to ignore the promotion score. It clears the set before it promotes.
"""

from __future__ import annotations

from dataclasses import replace

from clussvc.global_update.apply_ownership import wish_to_move
from clussvc.global_update.eligibility import why_not
from clussvc.global_update.instances import copies_led_by
from clussvc.global_update.outcome import ASKED, Done, Result, note, with_groups, with_resources
from clussvc.model.agents import OCF_TYPE
from clussvc.model.config import Config, Node, Resource
from clussvc.model.reports import Severity, bad_argument
from clussvc.model.states import MoveCause, ResourceState


def uses_scores(config: Config, leader: Resource) -> bool:
    """Whether the copies that the resource promotes are OCF agents."""
    return any(copy.type == OCF_TYPE for copy in copies_led_by(config, leader))


def force_promotion(config: Config, leader: Resource, node: Node) -> Result:
    """Permit one promotion on ``node`` whatever its score, and start the group there."""
    group = config.groups[leader.group]
    if leader.state is ResourceState.ONLINE and group.owned is not None:
        owner = config.node_name(group.owned)
        return bad_argument(f"{leader.name!r} is online on {owner}: move the group to change the primary.")
    if not leader.persistent_state:
        return bad_argument(f"{leader.name!r} is meant to be offline. Bring it online first, then force a node.")
    online = (copy for copy in copies_led_by(config, leader) if copy.state is ResourceState.ONLINE)
    if all(config.groups[copy.group].owned != node.id for copy in online):
        return bad_argument(f"{leader.name!r} cannot be forced to {node.name}: no copy of it is online there.")
    forced = with_resources(config, [replace(leader, in_step=(node.id,), term=leader.term + 1)])
    if (bad := why_not(forced, group, node.id)) is not None:
        return bad
    # The move is needed on the same node as well: it interrupts a Leadership that is waiting for a score.
    moving = wish_to_move(group, node.id, MoveCause.OWNERS_CHANGED, f"an administrator forced {node.name} to lead")
    return Done(
        config=with_groups(forced, [moving]),
        records=note(
            "copies.forced",
            f"{node.name} may lead {leader.name} whatever its promotion score, although its data may be stale.",
            kind="resource",
            thing=leader.name,
            because=ASKED,
            severity=Severity.WARNING,
            node=node.name,
        ),
    )
