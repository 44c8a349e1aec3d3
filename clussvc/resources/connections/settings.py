"""The property ResetConnections of the address types."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from clussvc.model.config import Config, Resource
from clussvc.model.resources.resource_type import RESET_CONNECTIONS
from clussvc.model.user_input.known_settings import SettingProblem
from clussvc.resources.probe_ports import ADDRESS_TYPES

LEVEL: Final = 2
"""Nodes of earlier releases know neither the property nor the messages that carry the lists of connections."""


def resets_connections(resource: Resource) -> bool:
    """Return whether the resource is an address with ResetConnections=1."""
    return resource.type in ADDRESS_TYPES and str(resource.private.get(RESET_CONNECTIONS)) == "1"


def reset_mistakes(config: Config, resource: Resource) -> Iterator[SettingProblem]:
    """Yield the reasons why ResetConnections cannot work on this resource."""
    if resource.type not in ADDRESS_TYPES or RESET_CONNECTIONS not in resource.private:
        return
    group = config.groups.get(resource.group)
    if config.level < LEVEL:
        reason = "it needs functional level 2; upgrade all nodes, then run 'cluster upgrade finish'"
        yield SettingProblem(name=RESET_CONNECTIONS, reason=reason)
    elif group is not None and group.parallel and resets_connections(resource):
        reason = "it has no effect in a parallel group, whose addresses do not fail over; set it to 0"
        yield SettingProblem(name=RESET_CONNECTIONS, reason=reason, certain=False)
