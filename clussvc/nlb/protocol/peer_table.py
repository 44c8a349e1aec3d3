"""Peer table of an NLB host: the newest heartbeat of each other machine, with replay protection and expiry."""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Collection

from clussvc.model.ids import HostId
from clussvc.nlb.protocol.heartbeat import HostName, MembershipHeartbeat
from clussvc.nlb.protocol.isolation import IsolationDetector
from clussvc.nlb.protocol.messages import PeerHostView
from clussvc.nlb.protocol.peers import MachineId, PeerHost

PEERS_MAX = 64
"""Capacity of the table. It is twice the maximum number of hosts in a cluster, to allow for duplicate host ids."""


class PeerTable:
    """The other machines whose heartbeats arrive."""

    def __init__(self) -> None:
        self.live: dict[MachineId, PeerHost] = {}
        self._newest: OrderedDict[MachineId, tuple[int, int]] = OrderedDict()
        """Boot and sequence number of the newest heartbeat of each machine, live or not."""
        self._names: dict[HostId, str] = {}

    @property
    def all(self) -> Collection[PeerHost]:
        """The entries of the live machines."""
        return self.live.values()

    @property
    def host_ids(self) -> frozenset[HostId]:
        """The host ids of the live machines."""
        return frozenset(host for host, _ in self.live)

    def is_replay(self, heartbeat: MembershipHeartbeat) -> bool:
        """Return whether this or a later heartbeat of the machine has already been received."""
        return (heartbeat.boot, heartbeat.seq) <= self._newest.get((heartbeat.host, heartbeat.host_code), (0, 0))

    def record_sequence(self, heartbeat: MembershipHeartbeat) -> None:
        """Remember a heartbeat's boot and sequence number, so that older ones count as replays."""
        key = heartbeat.host, heartbeat.host_code
        if key not in self._newest and len(self._newest) >= 2 * PEERS_MAX:
            self._newest.popitem(last=False)
        self._newest[key] = heartbeat.boot, heartbeat.seq
        self._newest.move_to_end(key)

    def record_name(self, name: HostName) -> None:
        """Remember a host's name for status output."""
        if name.host in self._names or len(self._names) < PEERS_MAX:
            self._names[name.host] = name.name

    def expire(self, now_ms: int, detection_ms: int, isolation: IsolationDetector) -> bool:
        """Remove the machines that have timed out or whose nodes are down. Return whether there were any."""
        dead = [
            key
            for key, peer in self.live.items()
            if now_ms - peer.received_ms >= detection_ms or isolation.is_down(key[0])
        ]
        for key in dead:
            del self.live[key]
        return bool(dead)

    def views(self, now_ms: int, members: Collection[HostId]) -> tuple[PeerHostView, ...]:
        """Return the live machines for status output. ``members`` are those of the adopted map."""
        return tuple(
            PeerHostView(
                host=peer.heartbeat.host,
                name=self._names.get(peer.heartbeat.host, ""),
                dip=str(peer.heartbeat.dip),
                source=peer.source,
                state=peer.heartbeat.state.name.lower(),
                silent_ms=now_ms - peer.received_ms,
                draining=peer.heartbeat.draining,
                member=peer.heartbeat.host in members,
            )
            for _, peer in sorted(self.live.items())
        )
