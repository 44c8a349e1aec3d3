"""Properties that a node of an earlier release does not know, so it could not take the resource over."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator

from clussvc.model.config import Config
from clussvc.model.objects.resources import Resource
from clussvc.model.user_input.config_files import CREATE_ONLY, CREATE_ONLY_LEVEL, files_in, without_content
from clussvc.model.user_input.known_settings import SettingProblem
from clussvc.state.resources.known_types import type_of


def level_mistakes(config: Config, resource: Resource) -> Iterator[SettingProblem]:
    """Yield the resource's properties that need a higher functional level than the cluster has."""
    info = type_of(config, resource)
    for name in resource.private:
        known = info.property_named(name)
        if known is not None and known.level > config.level:
            yield SettingProblem(name=name, reason=_needs("it", known.level))
    if config.level < CREATE_ONLY_LEVEL:
        with contextlib.suppress(ValueError):  # The type's own check reports a malformed file.
            for name in {name for name, file in files_in(without_content(resource.private)) if file.create_only}:
                yield SettingProblem(name=name, reason=_needs(CREATE_ONLY, CREATE_ONLY_LEVEL))


def _needs(subject: str, level: int) -> str:
    return f"{subject} needs functional level {level}; upgrade all nodes, then run 'cluster upgrade finish'"
