"""Where the nodes are reached: at what the log says, or at what a node that has moved says itself.

The addresses of a node stand in its node file, and the others have them from the log. When the file was changed they
look for the node in the wrong place: it speaks to them, and does not hear them, so it is no member and can change
nothing in the log. It therefore tells each of them over a connection of its own (:mod:`clussvc.service.whereabouts`).
They believe it, since its certificate shows who it is, and send there from then on. Once it is a member it has the log
say the same, for those who are down now; this needs functional level 1.
"""

from __future__ import annotations

from dataclasses import dataclass

from clussvc.global_update.update import SetNodeAddresses
from clussvc.model.config import Config, Node
from clussvc.model.ids import NodeId


@dataclass(frozen=True, slots=True, kw_only=True)
class Home:
    """Where one node listens."""

    addresses: tuple[str, ...]
    port: int
    admin_port: int = 0


class Whereabouts:
    """What one node knows of its own place, and of those of others."""

    def __init__(self, node: NodeId, home: Home | None) -> None:
        """``home`` is what the node file says; None: nothing is ever told of it."""
        self._node = node
        self._home = home
        self._moved: dict[NodeId, Home] = {}
        self._refused: tuple[object, ...] = ()

    def moved(self, node: NodeId, home: Home) -> None:
        """A node says where it is now."""
        self._moved[node] = home

    def follow(self, before: Config | None, config: Config) -> None:
        """Forget what nodes have said of themselves when the log has said it, or something newer."""
        for node in list(self._moved):
            known, earlier = config.nodes.get(node), before.nodes.get(node) if before else None
            if known is None or (earlier is not None and _place(known) != _place(earlier)):
                del self._moved[node]

    def of(self, node: Node) -> tuple[tuple[str, ...], int]:
        """Addresses and port at which the node is to be reached."""
        moved = self._moved.get(node.id)
        return (moved.addresses, moved.port) if moved is not None else _place(node)

    def strayed(self, config: Config) -> bool:
        """Whether the log says something else of this node than its node file."""
        known, home = config.nodes.get(self._node), self._home
        if known is None or home is None:
            return False
        return (known.addresses, known.port, known.admin_port) != (home.addresses, home.port, home.admin_port)

    def elsewhere(self, config: Config) -> bool:
        """Whether what is seen at this node's addresses is not what the log has them for. An address that is only new
        does no harm to the others."""
        known = config.nodes[self._node]
        return self._home is not None and self._home.addresses[: len(known.addresses)] != known.addresses

    def to_log(self, config: Config) -> SetNodeAddresses | None:
        """What the log is to say of this node, if it says something else; not again after it was refused, before the
        networks have changed."""
        if config.level < 1 or self._home is None or not self.strayed(config):
            return None
        if self._refused and self._refused == _networks(config):
            return None
        home = self._home
        return SetNodeAddresses(node=self._node, addresses=home.addresses, port=home.port, admin_port=home.admin_port)

    def refused(self, config: Config) -> None:
        """The log does not take it."""
        self._refused = _networks(config)


def _place(node: Node) -> tuple[tuple[str, ...], int]:
    return node.addresses, node.port


def _networks(config: Config) -> tuple[object, ...]:
    return (tuple(config.networks.items()), len(config.all_networks))
