"""Whether a load-balancing host hears: the others, clients, or nobody at all.

A host that hears no other one, while the cluster's log says that others are to share, is one of two: the only one that
works, or deaf. See :mod:`clussvc.nlb.convergence` for what follows.
"""

from __future__ import annotations

from clussvc.model.ids import HostId
from clussvc.nlb.parameters import ClusterParameters

LOST_MAX = 2
"""Heartbeats in a row of which nobody hears, without anything being wrong. A host that stops to send them stops to take
traffic so many periods before others can count it as dead."""


class Ears:
    """Of one host. Times are those of its convergence machine."""

    def __init__(self) -> None:
        self.nodes_up: frozenset[HostId] | None = None
        """The hosts whose nodes are up in the cluster; None: nobody has said."""
        self.hosts_online: frozenset[HostId] | None = None
        """Who is to share the clients by the cluster's log; None: nobody has said."""
        self.left: set[HostId] = set()
        """Who has said goodbye and was not heard since."""
        self.heard_ms = 0
        """When a host was heard last, or this one started."""
        self.clients_ms: int | None = None
        """When a client is known to have been heard last."""
        self.doubt_ms: int | None = None
        """Since when this host waits for a sign that it is not deaf."""
        self.deaf = False

    def is_down(self, host: HostId) -> bool:
        """Whether the cluster says that the host's node is not up."""
        return self.nodes_up is not None and host not in self.nodes_up

    def missed(self, me: HostId) -> frozenset[HostId]:
        """Who is to share the clients by the cluster's log, besides this host."""
        others = (self.hosts_online or frozenset()) - {me} - self.left
        return others if self.nodes_up is None else others & self.nodes_up

    def hear_clients(self, now_ms: int) -> bool:
        """Frames of clients have arrived; whether that ends a doubt."""
        self.clients_ms = now_ms
        doubted = self.deaf or self.doubt_ms is not None
        self.deaf = False
        return doubted

    def doubts(self, me: HostId, cluster: ClusterParameters, now_ms: int, *, hears_hosts: bool) -> bool:
        """Whether this host may be deaf, so that it must not act as the only one. What arrived before the others would
        have been missed says nothing."""
        missed_ms = self.heard_ms + LOST_MAX * cluster.period_ms
        hears = self.clients_ms is not None and self.clients_ms > missed_ms
        if hears_hosts or hears or not self.missed(me):
            self.doubt_ms = None
            return False
        self.doubt_ms = now_ms if self.doubt_ms is None else self.doubt_ms
        self.deaf = now_ms >= self.doubt_ms + cluster.detection_ms
        return True
