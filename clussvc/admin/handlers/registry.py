"""Registry of the request handlers of the administration API."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from clussvc.admin.handlers.base import Servant
from clussvc.admin.handlers.cluster import ClusterServant
from clussvc.admin.handlers.configuration import ConfigurationServant
from clussvc.admin.handlers.event_stream import EventStreamServant
from clussvc.admin.handlers.fence import FenceServant
from clussvc.admin.handlers.group import GroupServant
from clussvc.admin.handlers.insight import InsightServant
from clussvc.admin.handlers.maintenance import UpkeepServant
from clussvc.admin.handlers.network import NetInterfaceServant, NetworkServant
from clussvc.admin.handlers.nlb import NlbServant
from clussvc.admin.handlers.node import NodeServant
from clussvc.admin.handlers.resource import ResourceServant
from clussvc.admin.handlers.resource_type import ResourceTypeServant
from clussvc.admin.roles import Caller
from clussvc.ports import ClusterAccess

HANDLERS: Final[Mapping[str, type[Servant]]] = {
    "Cluster": ClusterServant,
    "Node": NodeServant,
    "Group": GroupServant,
    "Resource": ResourceServant,
    "ResourceType": ResourceTypeServant,
    "Fence": FenceServant,
    "Network": NetworkServant,
    "NetInterface": NetInterfaceServant,
    "Configuration": ConfigurationServant,
    "EventStream": EventStreamServant,
    "Insight": InsightServant,
    "Upkeep": UpkeepServant,
    "Nlb": NlbServant,
}
"""The handler classes, by Pyro5 object name."""


def make_handlers(access: ClusterAccess, caller: Caller) -> dict[str, Servant]:
    """Create the handlers for one connection."""
    return {name: kind(access, caller, HANDLERS) for name, kind in HANDLERS.items()}
