"""Isolation detection: whether an NLB host receives frames from other hosts, from clients, or not at all.

If a host receives no heartbeats although the configuration shows other hosts as online, either it is the only one that
works or it is isolated. :mod:`clussvc.nlb.protocol.convergence` describes what it does then.
"""

from __future__ import annotations

from clussvc.model.ids import HostId
from clussvc.nlb.config.parameters import ClusterParameters

LOST_MAX = 2
"""Consecutive heartbeats that may be lost in normal operation. A host that stops sending stops taking traffic this many
periods before the others can declare it dead.
"""


class IsolationDetector:
    """One host's knowledge of its own connectivity. Times are those of its convergence machine."""

    def __init__(self) -> None:
        self.nodes_up: frozenset[HostId] | None = None
        """The hosts whose nodes are up in the cluster, or None if unknown."""
        self.hosts_online: frozenset[HostId] | None = None
        """The hosts that should be serving according to the configuration, or None if unknown."""
        self.left: set[HostId] = set()
        """The hosts that have announced that they are leaving, and have sent no other heartbeat since."""
        self.last_heartbeat_ms = 0
        """When the last heartbeat was received, or this host started."""
        self.last_client_ms: int | None = None
        """When client traffic was last seen."""
        self.suspected_since_ms: int | None = None
        """Since when this host has been waiting for evidence that it is not isolated."""
        self.isolated = False

    def is_down(self, host: HostId) -> bool:
        """Return whether the cluster reports the host's node as not up."""
        return self.nodes_up is not None and host not in self.nodes_up

    def expected_peers(self, me: HostId) -> frozenset[HostId]:
        """Return the other hosts that should be serving according to the configuration."""
        others = (self.hosts_online or frozenset()) - {me} - self.left
        return others if self.nodes_up is None else others & self.nodes_up

    def record_client_traffic(self, now_ms: int) -> bool:
        """Record that client frames have arrived. Return whether the host was isolated or suspected to be."""
        self.last_client_ms = now_ms
        doubted = self.isolated or self.suspected_since_ms is not None
        self.isolated = False
        return doubted

    def suspects_isolation(self, me: HostId, cluster: ClusterParameters, now_ms: int, *, hears_hosts: bool) -> bool:
        """Return whether this host may be isolated, in which case it must not act as the only host.

        Client traffic disproves isolation only if it arrived after the other hosts' heartbeats were overdue.
        """
        missed_ms = self.last_heartbeat_ms + LOST_MAX * cluster.period_ms
        hears = self.last_client_ms is not None and self.last_client_ms > missed_ms
        if hears_hosts or hears or not self.expected_peers(me):
            self.suspected_since_ms = None
            return False
        self.suspected_since_ms = now_ms if self.suspected_since_ms is None else self.suspected_since_ms
        self.isolated = now_ms >= self.suspected_since_ms + cluster.detection_ms
        return True
