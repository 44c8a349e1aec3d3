"""Peer address table: the addresses in the configuration, overridden by those that a moved node announces.

A node's addresses come from its node configuration file, and its peers get them from the replicated log. After the file
is changed, the peers send to the old addresses. The node receives nothing, so it is not a member and cannot update the
log. It therefore announces its addresses to each peer over a separate connection
(:mod:`clussvc.service.workers.address_announcer`). The peers trust its certificate and use the new addresses. Once it
is a member, the node records them in the log for the nodes that are down.
"""

from __future__ import annotations

from dataclasses import dataclass

from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.objects.nodes import Node
from clussvc.state.updates import SetNodeAddresses


@dataclass(frozen=True, slots=True, kw_only=True)
class Endpoint:
    """The addresses and ports on which a node listens."""

    addresses: tuple[str, ...]
    port: int
    admin_port: int = 0


class PeerAddresses:
    """The addresses of this node and its peers."""

    def __init__(self, node: NodeId, endpoint: Endpoint | None) -> None:
        """``endpoint`` comes from the node configuration file. If it is None, no address change is ever proposed."""
        self._node = node
        self._endpoint = endpoint
        self._moved: dict[NodeId, Endpoint] = {}
        self._refused: tuple[object, ...] = ()

    def moved(self, node: NodeId, endpoint: Endpoint) -> None:
        """Record the addresses that a node has announced."""
        self._moved[node] = endpoint

    def apply_config(self, before: Config | None, config: Config) -> None:
        """Drop a node's announced addresses once its entry in the configuration has changed or is gone."""
        for node in list(self._moved):
            known, earlier = config.nodes.get(node), before.nodes.get(node) if before else None
            if known is None or (earlier is not None and _address_and_port(known) != _address_and_port(earlier)):
                del self._moved[node]

    def address_of(self, node: Node) -> tuple[tuple[str, ...], int]:
        """Return the addresses and the port at which to reach a node."""
        moved = self._moved.get(node.id)
        return (moved.addresses, moved.port) if moved is not None else _address_and_port(node)

    def differs_from_config(self, config: Config) -> bool:
        """Return whether the cluster configuration and the node configuration file disagree about this node's
        endpoint.
        """
        known, endpoint = config.nodes.get(self._node), self._endpoint
        if known is None or endpoint is None:
            return False
        return (known.addresses, known.port, known.admin_port) != (
            endpoint.addresses,
            endpoint.port,
            endpoint.admin_port,
        )

    def addresses_replaced(self, config: Config) -> bool:
        """Return whether one of this node's addresses in the configuration was replaced or removed, not merely added
        to.
        """
        known = config.nodes[self._node]
        return self._endpoint is not None and self._endpoint.addresses[: len(known.addresses)] != known.addresses

    def pending_update(self, config: Config) -> SetNodeAddresses | None:
        """Return the update that records this node's endpoint, if needed. After a refusal, wait until the networks
        change.
        """
        if self._endpoint is None or not self.differs_from_config(config):
            return None
        if self._refused and self._refused == _networks(config):
            return None
        endpoint = self._endpoint
        return SetNodeAddresses(
            node=self._node, addresses=endpoint.addresses, port=endpoint.port, admin_port=endpoint.admin_port
        )

    def refused(self, config: Config) -> None:
        """Record that the log refused the update."""
        self._refused = _networks(config)


def _address_and_port(node: Node) -> tuple[tuple[str, ...], int]:
    return node.addresses, node.port


def _networks(config: Config) -> tuple[object, ...]:
    return (tuple(config.networks.items()), len(config.all_networks))
