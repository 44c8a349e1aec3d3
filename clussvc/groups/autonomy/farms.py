"""Load-balanced farms without quorum: whose heartbeats count.

The hosts of a farm do not take a down node for dead, since it may only be cut off from the cluster network. They ignore
its heartbeats once it is stopped or evicted. A host without quorum ignores nobody, or it would form a second farm
beside a host that was added since.
"""

from __future__ import annotations

from clussvc.model.config import Config
from clussvc.model.objects.resources import Resource
from clussvc.nlb.balancers import is_stopped_host


def is_autonomous_farm(config: Config, host: Resource) -> bool:
    """Return whether a host of the same farm may be serving although its node is down."""
    parent = config.groups[host.group].instance_of
    return parent is not None and (config.groups[parent].autonomous or config.groups[host.group].autonomous)


def admitted_nodes(config: Config, host: Resource) -> list[str]:
    """Return the nodes with whose hosts an autonomous host converges.

    A node that is down may only be cut off. If it was stopped or evicted, the others ignore its heartbeats and take its
    buckets, which it then yields.
    """
    nodes = []
    for node in config.nodes.values():
        if node.up or not (node.evicting or is_stopped_host(host, node.name)):
            nodes.append(node.name)
    return sorted(nodes)
