"""The resources of every group and what each log entry changes, without a scan of the whole configuration.

A move of many groups takes many entries. A scan for each would make its cost grow with the square of their number.
"""

from __future__ import annotations

from clussvc.model.config import Config
from clussvc.model.ids import GroupId
from clussvc.model.index import changed_keys
from clussvc.model.objects.resources import Resource


def update_groups(by_group: dict[GroupId, list[Resource]], before: Config | None, now: Config) -> list[GroupId]:
    """Update ``by_group`` from ``before.resources_by_group()`` to that of ``now``. Its lists are replaced, not changed.

    Return the groups that were added, removed or changed, or whose resources were.
    """
    if before is None:
        by_group.update(now.resources_by_group())
        return list(now.groups)
    groups = changed_keys(before.groups, now.groups)
    same_groups = all(each in before.groups and each in now.groups for each in groups)
    changed = changed_keys(before.resources, now.resources)
    old = [before.resources[each].group for each in changed if each in before.resources]
    new = [now.resources[each].group for each in changed if each in now.resources]
    holders = dict.fromkeys(old + new)
    if same_groups and old == new and len(new) == len(changed):
        for group in holders:
            by_group[group] = [now.resources[each.id] for each in by_group[group]]
    else:
        by_group.clear()
        by_group.update(now.resources_by_group())
    return list(dict.fromkeys(groups) | holders)
