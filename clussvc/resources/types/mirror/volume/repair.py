"""The automatic repair of volumes whose node was evicted, and is gone, was added again, or has another address."""

from __future__ import annotations

import os
from collections.abc import Iterator
from typing import Final

from clussvc.admin.access import ClusterAccess
from clussvc.admin.operations.in_service import HandlerConnection
from clussvc.admin.roles import Caller, Role
from clussvc.api.engine.cluster import Cluster, Failed
from clussvc.model.config import Config
from clussvc.resources.types.mirror.volume import requests
from clussvc.resources.types.mirror.volume.overview import volumes
from clussvc.resources.types.mirror.volume.planning import VolumePlanner

AUTHOR: Final = "the repair of volumes"


def due_repairs(config: Config) -> list[tuple[str, str, str]]:
    """Return the arguments of ``Volume.rebuild`` for each group that may need it. A node that is only down stays."""
    return list(dict.fromkeys(_repairs(config)))


def _repairs(config: Config) -> Iterator[tuple[str, str, str]]:
    for volume in volumes(config):
        for end in volume.nodes:
            node = config.node_named(end.node)
            if node is None:
                yield volume.group, end.node, ""
            elif node.up and not end.in_sync and (end.address not in node.addresses or not end.instance):
                yield volume.group, end.node, end.node


def repair(access: ClusterAccess, group: str, old_node: str, new_node: str) -> None:
    """Rebuild the volumes of a group if that is possible without a risk. The command of that name tells why not."""
    caller, handlers = Caller(who=AUTHOR, role=Role.ADMINISTRATOR), access.handlers()
    cluster = Cluster(HandlerConnection(access, caller, handlers))
    try:
        if new_node and not VolumePlanner(cluster).rebuild(group, old_node, new_node):
            return
    except Failed:
        return
    change = requests.rebuild(group, old_node, new_node)
    handler = handlers[change.object](access, caller, handlers)
    getattr(handler, change.method)(os.urandom(12).hex(), *change.args)
