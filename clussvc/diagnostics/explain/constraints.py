"""Descriptions of a group's dependencies, priority and capacity, for ``cluster explain``."""

from __future__ import annotations

from collections.abc import Iterator

from clussvc.groups.planning.constraints.damping import PERIOD_MS, recent_moves
from clussvc.groups.planning.constraints.outlook import Outlook
from clussvc.model.facts.groups.constraints import PROVIDER_STATES
from clussvc.model.objects.groups import Group
from clussvc.model.properties.constants import DEFAULT_PRIORITY
from clussvc.model.service_log.lines import format_duration
from clussvc.state.constraints.capacity import CLASS_PREFIX, demand
from clussvc.state.constraints.dependencies import dependents, providers
from clussvc.state.sharing.ports import contested_ports, groups_with_port


def describe_constraints(outlook: Outlook, group: Group, now_ms: int) -> Iterator[str]:
    """Yield one sentence for each constraint that concerns the group."""
    config = outlook.config
    for provider, kind in providers(config, group):
        state = PROVIDER_STATES[outlook.best_offer(provider).key]
        yield f"{group.name} depends on {provider.name} ({kind.description}), which {state}."
    users = [f"{each.name} ({kind.description})" for each, kind in dependents(config, group) if not each.instance_of]
    if users:
        yield f"Dependent groups: {', '.join(users)}."
    if group.node_conditions:
        yield f"{group.name} runs only on nodes where {' and '.join(group.node_conditions)}."
    if (moves := recent_moves(group, now_ms)) > 1:
        period = f"in the last {format_duration(PERIOD_MS)}"
        yield f"{group.name} has moved {moves} times {period} for a dependency or a condition."
    if group.failover_follows:
        yield f"In a failover it goes to the node of {group.failover_follows} if it can."
    used, priority = demand(config, group), outlook.precedence.priority(group)
    if priority != group.priority:
        yield f"Priority: {priority}, inherited from a dependent group; its own is {group.priority}."
    elif used or priority != DEFAULT_PRIORITY:
        yield f"Priority: {priority}."
    if group.uses:
        yield f"{group.name} uses {', '.join(group.uses)} of its node's limits."
    classes = {name for name in used if name.startswith(CLASS_PREFIX)}
    others = (each for each in config.groups.values() if classes and each.id not in (group.id, group.instance_of))
    if apart := [each.name for each in others if not each.instance_of and classes & demand(config, each).keys()]:
        yield f"Strict anti-affinity: never starts on the same node as {', '.join(apart)}."
    for port in contested_ports(config, group):
        rivals = groups_with_port(config, port) - {group.instance_of or group.id}
        names = ", ".join(sorted(config.groups[rival].name for rival in rivals))
        yield f"Local port {port}: never starts on the same node as {names}."
