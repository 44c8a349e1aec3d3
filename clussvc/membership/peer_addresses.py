"""Where the nodes are reached: at what the log says, or at what a node that has moved says itself.

The addresses of a node stand in its node file, and the others have them from the log. When the file was changed they
look for the node in the wrong place: it speaks to them, and does not hear them, so it is no member and can change
nothing in the log. It therefore tells each of them over a connection of its own
(:mod:`clussvc.service.workers.address_announcer`). They believe it, since its certificate shows who it is, and send
there from then on. Once it is a member it has the log say the same, for those who are down now; this needs functional
level 1.
"""

from __future__ import annotations

from dataclasses import dataclass

from clussvc.global_update.updates import SetNodeAddresses
from clussvc.model.config import Config, Node
from clussvc.model.ids import NodeId


@dataclass(frozen=True, slots=True, kw_only=True)
class Endpoint:
    """Where one node listens."""

    addresses: tuple[str, ...]
    port: int
    admin_port: int = 0


class PeerAddresses:
    """What one node knows of its own place, and of those of others."""

    def __init__(self, node: NodeId, endpoint: Endpoint | None) -> None:
        """``home`` is what the node file says; None: nothing is ever told of it."""
        self._node = node
        self._endpoint = endpoint
        self._moved: dict[NodeId, Endpoint] = {}
        self._refused: tuple[object, ...] = ()

    def moved(self, node: NodeId, endpoint: Endpoint) -> None:
        """A node says where it is now."""
        self._moved[node] = endpoint

    def apply_config(self, before: Config | None, config: Config) -> None:
        """Forget what nodes have said of themselves when the log has said it, or something newer."""
        for node in list(self._moved):
            known, earlier = config.nodes.get(node), before.nodes.get(node) if before else None
            if known is None or (earlier is not None and _address_and_port(known) != _address_and_port(earlier)):
                del self._moved[node]

    def address_of(self, node: Node) -> tuple[tuple[str, ...], int]:
        """Addresses and port at which the node is to be reached."""
        moved = self._moved.get(node.id)
        return (moved.addresses, moved.port) if moved is not None else _address_and_port(node)

    def differs_from_config(self, config: Config) -> bool:
        """Whether the log says something else of this node than its node file."""
        known, endpoint = config.nodes.get(self._node), self._endpoint
        if known is None or endpoint is None:
            return False
        return (known.addresses, known.port, known.admin_port) != (
            endpoint.addresses,
            endpoint.port,
            endpoint.admin_port,
        )

    def addresses_replaced(self, config: Config) -> bool:
        """Whether what is seen at this node's addresses is not what the log has them for. An address that is only new
        does no harm to the others."""
        known = config.nodes[self._node]
        return self._endpoint is not None and self._endpoint.addresses[: len(known.addresses)] != known.addresses

    def pending_update(self, config: Config) -> SetNodeAddresses | None:
        """What the log is to say of this node, if it says something else; not again after it was refused, before the
        networks have changed."""
        if config.level < 1 or self._endpoint is None or not self.differs_from_config(config):
            return None
        if self._refused and self._refused == _networks(config):
            return None
        endpoint = self._endpoint
        return SetNodeAddresses(
            node=self._node, addresses=endpoint.addresses, port=endpoint.port, admin_port=endpoint.admin_port
        )

    def refused(self, config: Config) -> None:
        """The log does not take it."""
        self._refused = _networks(config)


def _address_and_port(node: Node) -> tuple[tuple[str, ...], int]:
    return node.addresses, node.port


def _networks(config: Config) -> tuple[object, ...]:
    return (tuple(config.networks.items()), len(config.all_networks))
