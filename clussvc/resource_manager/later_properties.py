"""Properties and values that a node of an earlier release does not know, so it could not take the resource over."""

from __future__ import annotations

from collections.abc import Iterator

from clussvc.compat.type_traits import later_value
from clussvc.model.config import Config, Resource
from clussvc.model.user_input.known_settings import SettingProblem
from clussvc.resource_manager.known_types import type_of


def level_mistakes(config: Config, resource: Resource) -> Iterator[SettingProblem]:
    """Yield the resource's properties and values that need a higher functional level than the cluster has."""
    info = type_of(config, resource)
    for name, value in resource.private.items():
        known = info.property_named(name)
        what, level = "it", known.level if known else 0
        if level <= config.level:
            what, level = later_value(resource.type, name.casefold(), value), 2
        if what and level > config.level:
            reason = f"{what} needs functional level {level}; upgrade all nodes, then run 'cluster upgrade finish'"
            yield SettingProblem(name=name, reason=reason)
