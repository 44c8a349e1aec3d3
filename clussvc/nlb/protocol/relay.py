"""Relaying of NLB heartbeats around a broken link between two hosts.

A host that knows of another one, but does not receive its heartbeats directly, broadcasts *relay requests*. Up to two
of the hosts that it does receive then repeat the missing heartbeats and maps on the segment. All hosts that have a
round trip to each other, by any path, therefore see the same members and converge. :mod:`.arbitration` decides between
those that have none.

To its receiver, a relayed heartbeat is a delayed or duplicated one, so relaying does not affect the safety rules.

Excluding a host instead would need a second agreement. Heartbeats never take the cluster network, which would keep a
host serving whose port cannot send.
"""

from __future__ import annotations

from collections import deque
from dataclasses import replace
from typing import Final

from clussvc.model.ids import HostId
from clussvc.nlb.protocol.heartbeat import ConvergenceState, MapPart, MembershipHeartbeat, RelayRequest
from clussvc.nlb.protocol.history import EventRecorder
from clussvc.nlb.protocol.isolation import LOST_MAX
from clussvc.nlb.protocol.local_host import LocalHost
from clussvc.nlb.protocol.messages import RelayHeartbeat, SendMaps, SendRelayRequest

RELAYS_MAX: Final = 2
"""How many hosts relay for one broken link. With two, the failure of one causes no gap."""
MAP_PARTS_MAX: Final = 1_024
"""How many relayed map parts are remembered, so that none is relayed twice."""


class HeartbeatRelay:
    """Requests the heartbeats that this host misses, and repeats those that other hosts miss."""

    def __init__(self, local: LocalHost, recorder: EventRecorder) -> None:
        self._local = local
        self._recorder = recorder
        self._heartbeats: dict[HostId, tuple[MembershipHeartbeat, int]] = {}
        """The last heartbeat of each host, by any path, and when it arrived."""
        self._direct_ms: dict[HostId, int] = {}
        self._requests: dict[HostId, tuple[RelayRequest, int]] = {}
        self._map_parts: deque[tuple[int, ...]] = deque(maxlen=MAP_PARTS_MAX)
        self._seq = 0
        self._due_ms = 0

    def record_heartbeat(self, heartbeat: MembershipHeartbeat, now_ms: int) -> None:
        """Record by which path a heartbeat has arrived, even if it is a duplicate."""
        self._heartbeats[heartbeat.host] = heartbeat, now_ms
        if not heartbeat.relayed:
            self._direct_ms[heartbeat.host] = now_ms

    def request_if_due(self, now_ms: int) -> None:
        """Ask for the heartbeats that are overdue, at most twice in a period."""
        if now_ms < self._due_ms:
            return
        local = self._local
        self._due_ms = now_ms + local.cluster.period_ms // 2
        peers = self._peers(now_ms, local.detection_ms)
        direct = self._direct(now_ms, self._overdue_ms)
        missing = frozenset(peers).union(*(heartbeat.members for heartbeat in peers.values())) - direct - {local.id}
        relays = frozenset(direct & peers.keys())
        if missing and relays:
            self._seq += 1
            request = RelayRequest(
                host=local.id, cluster=local.octets, boot=local.boot, seq=self._seq, missing=missing, relays=relays
            )
            self._recorder.emit(SendRelayRequest(request=request))

    def receive_request(self, request: RelayRequest, now_ms: int) -> None:
        """Record a request, and pass it on once, because the hosts that can help may not receive its sender."""
        known = self._current_requests(now_ms).get(request.host)
        if request.host == self._local.id or (known and (request.boot, request.seq) <= (known.boot, known.seq)):
            return
        self._requests[request.host] = request, now_ms
        # All hosts ask for one that has just crashed. Passing those requests on would flood the segment.
        recent = self._direct(now_ms, 2 * self._local.detection_ms)
        fallen_silent = recent - self._peers(now_ms, self._local.cluster.period_ms).keys()
        if request.missing - fallen_silent:
            self._recorder.emit(SendRelayRequest(request=request))

    def relay_heartbeat(self, heartbeat: MembershipHeartbeat, now_ms: int) -> None:
        """Repeat a heartbeat if another host needs that. The caller passes each heartbeat only once."""
        if self._is_relay_for(heartbeat.host, now_ms):
            self._recorder.counters["heartbeats relayed"] += 1
            self._recorder.emit(RelayHeartbeat(heartbeat=replace(heartbeat, relayed=True)))

    def relay_maps(self, part: MapPart, now_ms: int) -> None:
        """Repeat a part of another host's maps if its heartbeats are relayed."""
        key = part.host, part.boot, part.seq, *part.bits
        if part.host != self._local.id and self._is_relay_for(part.host, now_ms) and key not in self._map_parts:
            self._map_parts.append(key)
            self._recorder.emit(SendMaps(part=part))

    def indirect_hosts(self, now_ms: int) -> set[HostId]:
        """Return the hosts whose heartbeats arrive only through a relay."""
        return self._peers(now_ms, self._local.detection_ms).keys() - self._direct(now_ms, self._local.detection_ms)

    def _is_relay_for(self, origin: HostId, now_ms: int) -> bool:
        """Return whether a host asks this one for the heartbeats of ``origin``, and too few lower hosts have them."""
        me = self._local.id
        requests = [request for request in self._current_requests(now_ms).values() if origin in request.missing]
        if not requests:
            return False
        able = self._direct(now_ms, self._overdue_ms) - {request.host for request in requests}
        lower = {host for host in able if host < me}
        return any(me in request.relays and len(request.relays & lower) < RELAYS_MAX for request in requests)

    @property
    def _overdue_ms(self) -> int:
        return LOST_MAX * self._local.cluster.period_ms

    def _direct(self, now_ms: int, within_ms: int) -> set[HostId]:
        return {host for host, at_ms in self._direct_ms.items() if now_ms - at_ms <= within_ms}

    def _peers(self, now_ms: int, within_ms: int) -> dict[HostId, MembershipHeartbeat]:
        return {
            host: heartbeat
            for host, (heartbeat, at_ms) in self._heartbeats.items()
            if now_ms - at_ms <= within_ms and heartbeat.state is not ConvergenceState.LEAVING
        }

    def _current_requests(self, now_ms: int) -> dict[HostId, RelayRequest]:
        oldest_ms = now_ms - 2 * self._local.detection_ms
        return {host: request for host, (request, at_ms) in self._requests.items() if at_ms >= oldest_ms}
