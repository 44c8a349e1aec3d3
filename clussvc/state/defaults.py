"""Better defaults for the objects of an upgraded cluster. They get them with functional level 5, or on request."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from clussvc.model.config import Config
from clussvc.model.facts.changes.objects import GroupPropertiesSet
from clussvc.model.objects.groups import Group
from clussvc.model.records import Record
from clussvc.model.resources.starts import MEASURED_DELAY
from clussvc.state.result import Accepted, event_records, with_groups
from clussvc.state.updates import AdoptDefaults

ADOPTED_LEVEL: Final = 5
"""Raising the level to this one replaces the former defaults."""


def groups_with_former_delay(config: Config) -> list[Group]:
    """Return the groups whose FailoverDelay is 0 because that was the default when they were created."""
    groups = (group for group in config.groups.values() if group.instance_of is None)
    return [group for group in groups if group.failover_delay_s == 0 and not group.failover_delay_was_set]


def adopt_defaults(config: Config, update: AdoptDefaults) -> Accepted:
    """Replace the former defaults."""
    changed = [replace(group, failover_delay_s=MEASURED_DELAY) for group in groups_with_former_delay(config)]
    records: list[Record] = []
    for group in changed:
        message = GroupPropertiesSet(object=group.name, names=("FailoverDelay",))
        records += event_records("group.properties", message, kind="group", subject=group.name)
    return Accepted(config=with_groups(config, changed), records=tuple(records))
