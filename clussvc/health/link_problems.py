"""Problems of the links between nodes."""

from __future__ import annotations

from collections.abc import Iterator

from clussvc.health.model import Health, Problem, Situation
from clussvc.membership.links.description import describe_faults
from clussvc.model.ids import NodeId
from clussvc.model.view import LinkFault


def link_problems(situation: Situation) -> Iterator[Problem]:
    """Report each pair of running nodes that lacks round trips on a channel."""
    config = situation.config
    by_pair: dict[tuple[NodeId, ...], list[LinkFault]] = {}
    for fault in situation.view.links:
        by_pair.setdefault(tuple(sorted((fault.sender, fault.receiver))), []).append(fault)
    for pair, faults in sorted(by_pair.items()):
        one, other = map(config.node_name, pair)
        yield Problem(
            code="link-failed",
            health=Health.DEGRADED,
            kind="link",
            object=f"{one} - {other}",
            summary=f"the link between {one} and {other} has failed",
            cause=describe_faults(config, faults),
            since_ms=situation.now_ms - max(fault.duration_ms for fault in faults),
            next_step=f"Both nodes are running. Check the firewalls, routes and MTU of {one} and {other}.",
        )
