"""Holds: for a time the cluster does nothing to a group by itself. Commands, and rules R1 to R4, go on as ever."""

from __future__ import annotations

from typing import Final

from clussvc.model.config import Config, Group, Node
from clussvc.model.ids import GroupId
from clussvc.model.log_lines import lasting, when
from clussvc.model.tags import tag_of

HOLD_S_MAX: Final = 7 * 86_400
NOT_HELD: Final = "The {kind} {name} has no hold of its own, so nothing was ended."


def key_of(thing: Config | Node | Group) -> str:
    """Its key in ``Config.holds``."""
    return "cluster" if isinstance(thing, Config) else f"{tag_of(type(thing)).lower()}/{thing.id}"


def thing_of(config: Config, key: str) -> Config | Node | Group | None:
    """The inverse; None: it is gone."""
    kind, _, identifier = key.partition("/")
    if kind == "node":
        return next((each for each in config.nodes.values() if str(each.id) == identifier), None)
    return config if key == "cluster" else config.groups.get(GroupId(identifier))


def held(config: Config, group: Group) -> str:
    """Why it is left alone; empty: it is not."""
    if not config.holds:
        return ""
    keys = ("cluster", f"node/{group.owner}", key_of(group), f"group/{group.instance_of}")
    return next((in_words(config, key) for key in keys if key in config.holds), "")


def in_words(config: Config, key: str) -> str:
    """One hold; empty if what it is about is gone."""
    thing = thing_of(config, key)
    left = f" (about {lasting(config.holds_left[key])} more)" if config.holds_left.get(key, 0) >= 120_000 else ""
    return f"{key.partition('/')[0]} {thing.name} is held until {when(config.holds[key])}{left}" if thing else ""


def all_in_words(config: Config) -> list[str]:
    """A sentence for each."""
    return [f"The {words}." for key in sorted(config.holds) if (words := in_words(config, key))]
