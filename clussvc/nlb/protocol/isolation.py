"""Whether a load-balancing host hears: the others, clients, or nobody at all.

A host that hears no other one, while the cluster's log says that others are to share, is one of two: the only one that
works, or deaf. See :mod:`clussvc.nlb.protocol.convergence` for what follows.
"""

from __future__ import annotations

from clussvc.model.ids import HostId
from clussvc.nlb.config.parameters import ClusterParameters

LOST_MAX = 2
"""Heartbeats in a row of which nobody hears, without anything being wrong. A host that stops to send them stops to take
traffic so many periods before others can count it as dead."""


class IsolationDetector:
    """Of one host. Times are those of its convergence machine."""

    def __init__(self) -> None:
        self.nodes_up: frozenset[HostId] | None = None
        """The hosts whose nodes are up in the cluster; None: nobody has said."""
        self.hosts_online: frozenset[HostId] | None = None
        """Who is to share the clients by the cluster's log; None: nobody has said."""
        self.left: set[HostId] = set()
        """Who has said goodbye and was not heard since."""
        self.last_heartbeat_ms = 0
        """When a host was heard last, or this one started."""
        self.last_client_ms: int | None = None
        """When a client is known to have been heard last."""
        self.suspected_since_ms: int | None = None
        """Since when this host waits for a sign that it is not deaf."""
        self.isolated = False

    def is_down(self, host: HostId) -> bool:
        """Whether the cluster says that the host's node is not up."""
        return self.nodes_up is not None and host not in self.nodes_up

    def expected_peers(self, me: HostId) -> frozenset[HostId]:
        """Who is to share the clients by the cluster's log, besides this host."""
        others = (self.hosts_online or frozenset()) - {me} - self.left
        return others if self.nodes_up is None else others & self.nodes_up

    def record_client_traffic(self, now_ms: int) -> bool:
        """Frames of clients have arrived; whether that ends a doubt."""
        self.last_client_ms = now_ms
        doubted = self.isolated or self.suspected_since_ms is not None
        self.isolated = False
        return doubted

    def suspects_isolation(self, me: HostId, cluster: ClusterParameters, now_ms: int, *, hears_hosts: bool) -> bool:
        """Whether this host may be deaf, so that it must not act as the only one. What arrived before the others would
        have been missed says nothing."""
        missed_ms = self.last_heartbeat_ms + LOST_MAX * cluster.period_ms
        hears = self.last_client_ms is not None and self.last_client_ms > missed_ms
        if hears_hosts or hears or not self.expected_peers(me):
            self.suspected_since_ms = None
            return False
        self.suspected_since_ms = now_ms if self.suspected_since_ms is None else self.suspected_since_ms
        self.isolated = now_ms >= self.suspected_since_ms + cluster.detection_ms
        return True
