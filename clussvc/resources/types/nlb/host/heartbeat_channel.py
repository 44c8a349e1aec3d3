"""Sends and receives the authenticated heartbeats of an NLB host process."""

from __future__ import annotations

from collections.abc import Iterator
from ipaddress import IPv4Address
from typing import Final

from clussvc.nlb.config.parameters import ClusterParameters, HostParameters
from clussvc.nlb.mac import address_octets, heartbeat_mac
from clussvc.nlb.protocol.heartbeat import (
    NO_ADDRESS,
    FrameRefusal,
    HostName,
    MapPart,
    MembershipHeartbeat,
    RelayRequest,
    decode_any,
    encode,
    encode_compact,
    encode_maps,
    encode_name,
    encode_relay_request,
    encode_roster,
    frame,
)
from clussvc.nlb.protocol.messages import (
    HeartbeatReceived,
    HeartbeatRefused,
    MapsReceived,
    NameReceived,
    NlbEvent,
    RelayRequested,
)
from clussvc.nlb.roster import Roster
from clussvc.resources.types.nlb.nic.heartbeat_socket import HeartbeatSocket
from clussvc.system.net.rtnetlink import Link

NAME_INTERVAL_MS: Final = 10_000
"""Interval between extended heartbeats with the host's name, as in Microsoft NLB."""


class HeartbeatChannel:
    """Encodes and decodes the heartbeats on one interface."""

    def __init__(self, link: Link, cluster: ClusterParameters, boot: int) -> None:
        """Open the socket. A running host cannot change its primary address or mode. Raises ClusterError."""
        self._source = link.hardware
        self._destination = heartbeat_mac(cluster.mode, cluster.address.address)
        self._octets = address_octets(cluster.address.address)
        self._boot = boot
        self._key = self._other_key = b""
        self._last_received: tuple[int, int, int] | None = None
        """Host code, boot number and sequence number of the last heartbeat. Each heartbeat is sent in two formats, and
        the second copy is ignored.
        """
        self._name_seq = 0
        self.name_due_ms = 0
        self._newest_roster = Roster()
        self.socket = HeartbeatSocket(link.name)

    def use_keys(self, key: bytes, other_key: bytes) -> None:
        """Sign with ``key``, and also accept ``other_key`` unless it is empty."""
        self._key, self._other_key = key, other_key

    def send_heartbeat(self, heartbeat: MembershipHeartbeat) -> bool:
        """Send a heartbeat in both formats. Return whether at least one was sent."""
        payloads = (encode(heartbeat, self._key), encode_compact(heartbeat, self._key))
        sent = [self._send(payload) for payload in payloads]
        return any(sent)

    def relay_heartbeat(self, heartbeat: MembershipHeartbeat) -> None:
        """Repeat another host's heartbeat."""
        self._send(encode_compact(heartbeat, self._key))

    def send_relay_request(self, request: RelayRequest) -> None:
        """Send a relay request."""
        self._send(encode_relay_request(request, self._key))

    def exchange_roster(self, own: Roster, host: HostParameters) -> Roster:
        """Send this node's roster, and return the newest one that has arrived since the last call."""
        self._send(encode_roster(own, host.host, self._octets, self._key))
        heard = self._newest_roster
        self._newest_roster = Roster()
        return heard

    def send_maps(self, part: MapPart) -> None:
        """Send the full bucket bitmaps, of which the heartbeat carries only digests."""
        for payload in encode_maps(part, self._key):
            self._send(payload)

    def send_name(self, host: HostParameters, now: int) -> None:
        """Announce the host's name, and schedule the next announcement."""
        self.name_due_ms = now + NAME_INTERVAL_MS
        self._name_seq += 1
        dips = [dip.address for dip in host.dips if isinstance(dip.address, IPv4Address)]
        name = HostName(
            host=host.host,
            cluster=self._octets,
            dip=dips[0] if dips else NO_ADDRESS,
            name=host.node,
            boot=self._boot,
            seq=self._name_seq,
        )
        self._send(encode_name(name, self._key))

    def receive(self) -> Iterator[NlbEvent]:
        """Yield an event for each frame that has arrived."""
        for payload, source in self.socket.receive():
            message = decode_any(payload, self._key, self._octets)
            if isinstance(message, FrameRefusal) and self._other_key:
                message = decode_any(payload, self._other_key, self._octets)
            if isinstance(message, FrameRefusal):
                yield HeartbeatRefused(reason=message)
            elif isinstance(message, Roster):
                self._newest_roster = max(self._newest_roster, message, key=lambda roster: roster.position)
            elif isinstance(message, RelayRequest):
                yield RelayRequested(request=message)
            elif isinstance(message, MembershipHeartbeat) and message.relayed:
                yield HeartbeatReceived(heartbeat=message)
            elif isinstance(message, MembershipHeartbeat):
                before, self._last_received = self._last_received, (message.host_code, message.boot, message.seq)
                if before != self._last_received:
                    yield HeartbeatReceived(heartbeat=message, source=source)
            elif isinstance(message, HostName):
                yield NameReceived(name=message)
            else:
                yield MapsReceived(part=message)

    def _send(self, payload: bytes) -> bool:
        # A failed send needs no handling here: the kernel reports a link that is down, and in other cases the deadman
        # timer stops the filter.
        return self.socket.send(frame(self._destination, self._source, payload))
