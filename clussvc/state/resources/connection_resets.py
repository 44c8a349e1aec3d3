"""The property ResetConnections of the address types."""

from __future__ import annotations

from collections.abc import Iterator

from clussvc.model.config import Config
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.resource_type import RESET_CONNECTIONS
from clussvc.model.resources.traits import Capability
from clussvc.model.user_input.known_settings import SettingProblem
from clussvc.state.resources.known_types import has_capability


def resets_connections(config: Config, resource: Resource) -> bool:
    """Return whether the resource is an address with ResetConnections=1."""
    is_set = str(resource.private.get(RESET_CONNECTIONS)) == "1"
    return is_set and has_capability(config, resource, Capability.FLOATING_ADDRESS)


def reset_mistakes(config: Config, resource: Resource) -> Iterator[SettingProblem]:
    """Yield the reasons why ResetConnections cannot work on this resource."""
    group = config.groups.get(resource.group)
    if group is not None and group.parallel and resets_connections(config, resource):
        reason = "it has no effect in a parallel group, whose addresses do not fail over; set it to 0"
        yield SettingProblem(name=RESET_CONNECTIONS, reason=reason, certain=False)
