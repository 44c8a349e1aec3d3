"""Registry of the request handlers of the administration API."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from clussvc import api
from clussvc.admin.handlers.base import Handler
from clussvc.admin.handlers.cluster import ClusterHandler
from clussvc.admin.handlers.configuration import ConfigurationHandler
from clussvc.admin.handlers.deployment import DeploymentHandler
from clussvc.admin.handlers.event_stream import EventStreamHandler
from clussvc.admin.handlers.fence import FenceHandler
from clussvc.admin.handlers.group import GroupHandler
from clussvc.admin.handlers.http_api import HttpApiHandler, TokenHandler
from clussvc.admin.handlers.insight import InsightHandler
from clussvc.admin.handlers.maintenance import UpkeepHandler
from clussvc.admin.handlers.network import NetInterfaceHandler, NetworkHandler
from clussvc.admin.handlers.nlb import NlbHandler
from clussvc.admin.handlers.node import NodeHandler
from clussvc.admin.handlers.operation import OperationHandler, start_method
from clussvc.admin.handlers.patch import PatchHandler
from clussvc.admin.handlers.resource import ResourceHandler
from clussvc.admin.handlers.resource_type import ResourceTypeHandler
from clussvc.admin.roles import Caller
from clussvc.api.requests import StartType
from clussvc.ports import ClusterAccess
from clussvc.resources.types.mirror.handler import MirrorHandler
from clussvc.resources.types.postgresql.handler import PostgreSQLHandler
from clussvc.resources.types.shares.handler import FileServerHandler

HANDLERS: Final[Mapping[str, type[Handler]]] = {
    "Cluster": ClusterHandler,
    "Node": NodeHandler,
    "Group": GroupHandler,
    "Resource": ResourceHandler,
    "ResourceType": ResourceTypeHandler,
    "Fence": FenceHandler,
    "Network": NetworkHandler,
    "NetInterface": NetInterfaceHandler,
    "Configuration": ConfigurationHandler,
    "EventStream": EventStreamHandler,
    "Insight": InsightHandler,
    "Upkeep": UpkeepHandler,
    "HttpApi": HttpApiHandler,
    "Token": TokenHandler,
    "Nlb": NlbHandler,
    "PostgreSQL": PostgreSQLHandler,
    "Mirror": MirrorHandler,
    "FileServer": FileServerHandler,
    "Deployment": DeploymentHandler,
    "Operation": OperationHandler,
    "Patch": PatchHandler,
}
"""The handler classes, by Pyro5 object name."""

for _declared in api.declarations():
    if isinstance(_declared, StartType):
        setattr(HANDLERS[_declared.object], _declared.method, start_method(_declared))


def make_handlers(access: ClusterAccess, caller: Caller) -> dict[str, Handler]:
    """Create the handlers for one connection."""
    return {name: kind(access, caller, HANDLERS) for name, kind in HANDLERS.items()}
