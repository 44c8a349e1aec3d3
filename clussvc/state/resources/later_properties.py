"""Properties that a node of an earlier release does not know, so it could not take the resource over."""

from __future__ import annotations

from collections.abc import Iterator

from clussvc.model.config import Config
from clussvc.model.objects.resources import Resource
from clussvc.model.user_input.known_settings import SettingProblem
from clussvc.state.resources.known_types import type_of


def level_mistakes(config: Config, resource: Resource) -> Iterator[SettingProblem]:
    """Yield the resource's properties that need a higher functional level than the cluster has."""
    info = type_of(config, resource)
    for name in resource.private:
        known = info.property_named(name)
        if known is not None and known.level > config.level:
            reason = f"it needs functional level {known.level}; upgrade all nodes, then run 'cluster upgrade finish'"
            yield SettingProblem(name=name, reason=reason)
