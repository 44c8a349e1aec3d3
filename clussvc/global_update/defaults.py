"""Better defaults, which the objects of an upgraded cluster get only on request (``cluster upgrade defaults``)."""

from __future__ import annotations

from dataclasses import replace

from clussvc.global_update.result import Accepted, Result, event_records, with_groups
from clussvc.global_update.updates import AdoptDefaults
from clussvc.model.config import Config, Group
from clussvc.model.records import Record
from clussvc.model.resources.starts import MEASURED_DELAY, STARTS_LEVEL


def initial_failover_delay(level: int) -> int:
    """Return the stored FailoverDelay of a group that is created at this functional level."""
    return MEASURED_DELAY if level >= STARTS_LEVEL else 0


def groups_with_former_delay(config: Config) -> list[Group]:
    """Return the groups whose FailoverDelay is 0 because that was the default when they were created."""
    groups = (group for group in config.groups.values() if group.instance_of is None)
    return [group for group in groups if group.failover_delay_s == 0 and not group.failover_delay_was_set]


def adopt_defaults(config: Config, update: AdoptDefaults) -> Result:
    """Replace the former defaults."""
    changed = [replace(group, failover_delay_s=MEASURED_DELAY) for group in groups_with_former_delay(config)]
    records: list[Record] = []
    for group in changed:
        message = f"Properties of group {group.name} were set: FailoverDelay."
        records += event_records("group.properties", message, kind="group", subject=group.name)
    return Accepted(config=with_groups(config, changed), records=tuple(records))
