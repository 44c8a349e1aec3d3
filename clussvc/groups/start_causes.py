"""Why each stopped resource is due to start, as a node has seen it in the replicated log.

A group stores only why it was last released. That is not the cause of a start if the group was offline then, followed
another group, or changed its owner again before it started. Every member therefore follows all groups. One that has
joined in between falls back on the stored cause.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from clussvc.groups.change_reasons import move_reason, start_reason
from clussvc.model.config import Config
from clussvc.model.ids import GroupId, ResourceId
from clussvc.model.index import changed_keys
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.states import MoveCause, ResourceState, StateChangeReason

_FAILURES = (MoveCause.NODE_DOWN, MoveCause.RESOURCE_FAILURE, MoveCause.NETWORK_FAILURE)
_STOPPED = (ResourceState.OFFLINE, ResourceState.OFFLINE_PENDING)


class StartCauses:
    """The reasons of the starts that have not begun yet."""

    def __init__(self, by_group: Mapping[GroupId, Sequence[Resource]]) -> None:
        """``by_group`` has the resources of each group. The caller keeps it up to date."""
        self._by_group = by_group
        self.pending: dict[ResourceId, StateChangeReason] = {}
        self._following: dict[GroupId, StateChangeReason] = {}
        """Why groups are stopping for their providers."""

    def follow(self, before: Config, now: Config, touched: Iterable[GroupId]) -> None:
        """Process a new configuration. ``touched`` are the groups that have changed, or whose resources have."""
        for key in changed_keys(before.resources, now.resources):
            if (
                key not in now.resources
                or not now.resources[key].persistent_state
                or now.resources[key].state not in _STOPPED
            ):
                self.pending.pop(key, None)
            elif key not in before.resources or not before.resources[key].persistent_state:
                self.pending[key] = StateChangeReason.ADMINISTRATOR
        for group in touched:
            if group in before.groups and group in now.groups:
                self._follow_group(now, before.groups[group], now.groups[group])
            else:
                self._following.pop(group, None)

    def _follow_group(self, config: Config, old: Group, new: Group) -> None:
        if not old.released and (new.released or new.epoch != old.epoch):
            reason = self._release_reason(new)
            for resource in self._by_group[new.id]:
                # A failure takes precedence, because it may have interrupted a start that was not reported yet.
                if resource.persistent_state and (resource.id not in self.pending or new.released_cause in _FAILURES):
                    self.pending[resource.id] = reason
        if new.released or new.move is None or new.move.cause is not MoveCause.DEPENDENCY:
            if new.id in self._following:
                del self._following[new.id]
        elif new.id not in self._following or self._following[new.id].is_planned:
            self._following[new.id] = move_reason(config, new) or StateChangeReason.DEPENDENCY

    def _release_reason(self, group: Group) -> StateChangeReason:
        if group.released_cause is MoveCause.DEPENDENCY:
            stopped_for = self._following.get(group.id, StateChangeReason.DEPENDENCY)
            if stopped_for.is_planned:
                return stopped_for
        return start_reason(group)
