"""Warnings about failback: why an operation moves a group that it does not name, and when a new policy will."""

from __future__ import annotations

from collections.abc import Iterator

from clussvc.groups.impact.values import Caution
from clussvc.groups.planning.failover_policy import better_owners, failback_is_pending
from clussvc.model.config import Config
from clussvc.model.facts.groups.reasons import FailingBack
from clussvc.model.objects.groups import Group
from clussvc.model.sites import preferred_nodes
from clussvc.model.suggestions import command


def failback_cautions(before: Config, after: Config) -> Iterator[Caution]:
    """Yield a warning for each group that fails back, or that stays although its failback policy has changed."""
    for group in after.groups.values():
        former = before.groups.get(group.id)
        if former is None or not group.auto_failback or group.owned is None:
            continue
        node = after.node_name(group.owned)
        is_new_policy = not former.auto_failback or preferred_nodes(before, former) != preferred_nodes(after, group)
        if group.owned != former.owned:
            if isinstance(group.placed_because, FailingBack):
                because = group.placed_because.because
                yield Caution(code="failback", text=f"Group {group.name} would fail back to {node}: {because}.")
        elif is_new_policy and (outlook := _outlook(after, group)):
            if preferred_nodes(after, group) and not group.moved_by_hand and not failback_is_pending(group):
                outlook += " To move it sooner, move it manually."
            yield Caution(code="failback", text=f"Group {group.name} would stay on {node} for now. {outlook}")


def failback_despite_request(config: Config, group: Group) -> list[str]:
    """Return a note for a request that names the group's owner, if failback can still take the group from there."""
    if not group.auto_failback or group.moved_by_hand or not better_owners(config, group):
        return []
    return [
        f"This does not keep {group.name} on {config.node_name(group.owned)}. {_outlook(config, group)} To prevent "
        f"that, turn failback off: {command('group', 'set', group.name, 'AutoFailbackType=0')}"
    ]


def _outlook(config: Config, group: Group) -> str:
    """Return when the group will fail back, or nothing if it is on its first preferred owner."""
    if not preferred_nodes(config, group):
        return "Failback has no effect until it has preferred owners."
    better = " or ".join(map(config.node_name, better_owners(config, group)))
    if not better:
        return ""
    if group.moved_by_hand:
        return "It was moved there manually, and failback never undoes that."
    start, end = group.failback_window_start_h, group.failback_window_end_h
    window = f", between {start:02}:00 and {end:02}:00" if min(start, end) >= 0 and start != end else ""
    if failback_is_pending(group):
        return f"Its failback is pending: it will move when {better} can take it{window}."
    return f"It will fail back after {better} next joins or is resumed{window}."
