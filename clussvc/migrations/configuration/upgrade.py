"""Conversion of a stored configuration to the newest functional level."""

from __future__ import annotations

from collections.abc import Sequence

from clussvc.global_update.apply.cluster import set_level
from clussvc.global_update.result import Accepted
from clussvc.global_update.updates import SetLevel
from clussvc.model.config import Config
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.resources.resource_type import TypeDeclaration


def upgrade(config: Config, types: Sequence[TypeDeclaration]) -> Accepted:
    """Return the configuration at the newest level, with the events of that. ``types`` are the built-in ones."""
    if config.level >= LEVEL_MAX:
        return Accepted(config=config)
    result = set_level(config, SetLevel(level=LEVEL_MAX, types=tuple(types)))
    assert isinstance(result, Accepted), result
    return result
