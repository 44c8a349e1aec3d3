"""The effect of a new preferred site on groups that are offline: they move there, so that they will start there."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from clussvc.model.config import Config
from clussvc.model.facts.groups.reasons import PreferredSiteChanged
from clussvc.model.ids import GroupId
from clussvc.model.objects.groups import Group, Move
from clussvc.model.outages.maintenance_mode import maintenance_reason
from clussvc.model.sites import nodes_in_site, preferred_site_of
from clussvc.model.states import MoveCause, ResourceState
from clussvc.state.checks.eligibility import check_can_own
from clussvc.state.result import with_groups


def with_moves_to_new_site(before: Config, after: Config, groups: Iterable[GroupId]) -> Config:
    """Return ``after`` with a pending move for each of these offline groups whose preferred site has changed."""
    moving = []
    for group in (after.groups[each] for each in groups):
        site, former = preferred_site_of(after, group), preferred_site_of(before, before.groups[group.id])
        if site.casefold() == former.casefold() or not _is_free(after, group):
            continue
        if not group.preferred_site and (group.moved_by_hand or group.site_failover == "manual"):
            continue
        nodes = nodes_in_site(after, site)
        if group.owned not in nodes and any(check_can_own(after, group, node) is None for node in nodes):
            move = Move(to=None, cause=MoveCause.FIRST_PLACEMENT, because=PreferredSiteChanged(site=site))
            moving.append(replace(group, move=move, moved_by_hand=False))
    return with_groups(after, moving) if moving else after


def _is_free(config: Config, group: Group) -> bool:
    """Return whether the group has an owner but runs nothing, and no other setting decides where it belongs."""
    if group.owned is None or group.move is not None or group.preferred_owners or maintenance_reason(config, group):
        return False
    return all(
        each.state is ResourceState.OFFLINE and not each.persistent_state for each in config.resources_of(group.id)
    )
