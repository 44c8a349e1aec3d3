"""Maintenance mode (``/hold``): for a limited time, the cluster takes no automatic action on a group.

It can be set on the cluster, a node or a group. Commands and rules R1 to R4 still apply.

Pacemaker calls resources in this state unmanaged. The duration is meant to cover a maintenance window.
"""

from __future__ import annotations

from typing import Final

from clussvc.model.config import Config
from clussvc.model.facts.changes.objects import InMaintenance
from clussvc.model.ids import GroupId
from clussvc.model.objects.groups import Group
from clussvc.model.objects.nodes import Node
from clussvc.model.tags import tag_of

MAINTENANCE_S_MAX: Final = 7 * 86_400


def maintenance_key(target: Config | Node | Group) -> str:
    """Return the object's key in ``Config.holds``."""
    return "cluster" if isinstance(target, Config) else f"{tag_of(type(target)).lower()}/{target.id}"


def maintenance_target(config: Config, key: str) -> Config | Node | Group | None:
    """Return the object that a key of ``Config.holds`` refers to, or None if it no longer exists."""
    kind, _, identifier = key.partition("/")
    if kind == "node":
        return next((each for each in config.nodes.values() if str(each.id) == identifier), None)
    return config if key == "cluster" else config.groups.get(GroupId(identifier))


def maintenance_reason(config: Config, group: Group) -> str:
    """Describe the maintenance mode that applies to the group. Empty if there is none."""
    if not config.holds:
        return ""
    keys = ("cluster", f"node/{group.owner}", maintenance_key(group), f"group/{group.instance_of}")
    return next((describe_maintenance(config, key) for key in keys if key in config.holds), "")


def describe_maintenance(config: Config, key: str) -> str:
    """Describe one maintenance period. Empty if its object no longer exists."""
    target = maintenance_target(config, key)
    if target is None:
        return ""
    kind = key.partition("/")[0]
    return InMaintenance(
        kind=kind, object=target.name, until_ms=config.holds[key], left_ms=config.holds_left.get(key, 0)
    )


def describe_all_maintenance(config: Config) -> list[str]:
    """Return one sentence for each maintenance period."""
    periods = (describe_maintenance(config, key) for key in sorted(config.holds))
    return [f"{period[:1].upper()}{period[1:]}." for period in periods if period]
