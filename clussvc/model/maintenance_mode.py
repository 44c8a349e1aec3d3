"""Holds: for a time the cluster does nothing to a group by itself. Commands, and rules R1 to R4, go on as ever."""

from __future__ import annotations

from typing import Final

from clussvc.model.config import Config, Group, Node
from clussvc.model.ids import GroupId
from clussvc.model.service_log.lines import format_duration, format_time
from clussvc.model.tags import tag_of

MAINTENANCE_S_MAX: Final = 7 * 86_400
NOT_IN_MAINTENANCE: Final = "The {kind} {name} has no hold of its own, so nothing was ended."


def maintenance_key(target: Config | Node | Group) -> str:
    """Its key in ``Config.holds``."""
    return "cluster" if isinstance(target, Config) else f"{tag_of(type(target)).lower()}/{target.id}"


def maintenance_target(config: Config, key: str) -> Config | Node | Group | None:
    """The inverse; None: it is gone."""
    kind, _, identifier = key.partition("/")
    if kind == "node":
        return next((each for each in config.nodes.values() if str(each.id) == identifier), None)
    return config if key == "cluster" else config.groups.get(GroupId(identifier))


def maintenance_reason(config: Config, group: Group) -> str:
    """Why it is left alone; empty: it is not."""
    if not config.holds:
        return ""
    keys = ("cluster", f"node/{group.owner}", maintenance_key(group), f"group/{group.instance_of}")
    return next((describe_maintenance(config, key) for key in keys if key in config.holds), "")


def describe_maintenance(config: Config, key: str) -> str:
    """One hold; empty if what it is about is gone."""
    target = maintenance_target(config, key)
    left = (
        f" (about {format_duration(config.holds_left[key])} more)" if config.holds_left.get(key, 0) >= 120_000 else ""
    )
    return (
        f"{key.partition('/')[0]} {target.name} is held until {format_time(config.holds[key])}{left}" if target else ""
    )


def describe_all_maintenance(config: Config) -> list[str]:
    """A sentence for each."""
    return [f"The {description}." for key in sorted(config.holds) if (description := describe_maintenance(config, key))]
