"""Heartbeat network adapter: the UDP sockets and the native thread that uses them.

The C extension validates each datagram (length, key, tag, replay) and counts the outcome before anything else sees it.
It also takes the send and arrival times, so they are accurate however busy the interpreter is. This module makes no
decisions.

Every heartbeat goes to each address of each peer on an internal network. On a network with more than two nodes it is
also sent once by multicast. Peers report in their heartbeats where multicast arrived, and get no unicast copies there
while it does. A network that does not carry multicast, or stops doing so, is therefore noticed within a few heartbeats.
In a large cluster each peer gets its own short heartbeat by unicast instead (docs/decisions/heartbeats.md).

The tag is a message authentication code (SipHash, not HMAC) under a shared secret, and sequence numbers defeat a
replay attack. Several internal networks give redundant links, like Corosync's redundant rings.

Short heartbeats are as safe as full ones. A lease rests only on the report about the receiver, which is the same in
both forms. The other reports are a subset of the full form's, and leaving out evidence cannot make a declaration
earlier.
"""

from __future__ import annotations

import errno
import hashlib
import ipaddress
import socket
import struct
import threading
import time
from collections.abc import Callable, Collection, Mapping
from functools import partial
from typing import TYPE_CHECKING

import structlog

from clussvc.model.errors import ClusterError
from clussvc.model.ids import NodeId
from clussvc.model.states import HealthFault, NodePhase
from clussvc.quorum.membership.heartbeat import Heartbeat, PeerNote, PeerReport, ReceivedHeartbeat
from clussvc.quorum.membership.heartbeat_sender import SendHeartbeats
from clussvc.system.native import Heartbeats
from clussvc.system.net import rtnetlink
from clussvc.system.net.freebind import bind_early

if TYPE_CHECKING:
    from clussvc.system.native import HeartbeatTuple

KEY_BYTES = 16
NETWORKS_MAX = 8
"""Maximum number of addresses per node that carry heartbeats."""

RECEIVE_BUFFER_BYTES = 1024 * 1024
"""Room for one second of heartbeats from 64 nodes at the fastest profile."""

MULTICAST_PEERS_MIN = 2
"""With one peer on a network, multicast saves nothing."""

PACED_PEERS_MIN = 15
NEWS_GAP_S_PER_PEER = 0.0005
"""In a large cluster the core is woken at most once in this time for each peer. A membership change alters every peer's
heartbeat, and each turn of the core visits every peer, so one turn for each heartbeat would be quadratic work.
"""

IP_MULTICAST_ALL = 49
IPV6_MULTICAST_ALL = 29
"""Linux socket options that control whether a socket receives groups joined by other sockets. Python lacks them."""

PHASES = tuple(NodePhase)
"""A phase's position in this tuple is its number on the wire."""
FAULTS = tuple(HealthFault)
"""A fault's position in this tuple is its number on the wire. All eight numbers are in use."""

_as_report = partial(tuple.__new__, PeerReport)
"""Like ``PeerReport._make``, without a Python call for each report."""

log = structlog.get_logger()


def health_bits(action: SendHeartbeats) -> int:
    """Encode the healthy flag and the fault for a heartbeat."""
    return int(action.healthy) | FAULTS.index(action.fault) << 1


class PayloadWriter:
    """Passes the core's heartbeat payloads to the C extension."""

    def __init__(self, native: Heartbeats) -> None:
        self._native = native
        self._watched: tuple[object, ...] = ()

    def write(self, action: SendHeartbeats) -> None:
        """Set the payload and extend its validity."""
        self._native.set_notes(action.notes)
        if self._watched != (action.watched, action.watch_ms):
            self._watched = action.watched, action.watch_ms
            self._native.watch(action.watched, action.watch_ms)
        self._native.vouch(
            until_ms=0 if action.suppressed else action.until_ms,
            grants_until_ms=action.grants_until_ms,
            interval_ms=action.interval_ms,
            phase=PHASES.index(action.phase),
            attempt=action.attempt,
            incarnation=action.incarnation,
            index=action.index,
            voters_version=action.voters_version,
            marks=health_bits(action),
            at_once=action.at_once,
            probe=action.probe,
        )


def parse_heartbeat(entry: HeartbeatTuple) -> ReceivedHeartbeat:
    """Convert a heartbeat tuple from the C extension for the core."""
    (
        received_ms,
        acknowledged_ms,
        sender,
        boot,
        seq,
        incarnation,
        phase,
        attempt,
        index,
        voters_version,
        grants,
        level,
        received,
        marks,
        notes,
        withheld,
    ) = entry
    return ReceivedHeartbeat(
        heartbeat=Heartbeat(
            sender=NodeId(sender),
            boot=boot,
            seq=seq,
            incarnation=incarnation,
            phase=PHASES[phase],
            attempt=attempt,
            index=index,
            voters_version=voters_version,
            grants=grants,
            healthy=bool(marks & 1),
            fault=FAULTS[marks >> 1],
            level=level,
            reports=tuple(map(_as_report, received)),
            notes=tuple(map(PeerNote._make, notes)) if notes else (),
        ),
        received_ms=received_ms,
        acknowledged_ms=acknowledged_ms if acknowledged_ms >= 0 else None,
        withheld=withheld,
    )


class HeartbeatNetwork:
    """Owns the heartbeat sockets and the native thread of one node.

    ``on_news`` is called on this object's thread when the core should handle a heartbeat before its next regular tick.
    """

    def __init__(
        self,
        *,
        native: Heartbeats,
        cluster_id: str,
        listen: tuple[tuple[str, int], ...],
        on_news: Callable[[], None],
    ) -> None:
        self._native = native
        self._cluster_id = cluster_id
        self._listen = listen[:NETWORKS_MAX]
        self._on_news = on_news
        self._sockets: list[socket.socket] = []
        self._groups: list[socket.socket | None] = []
        self._joined: set[int] = set()
        """The address positions at which the cluster's multicast group is joined."""
        self._peers: tuple[Mapping[NodeId, tuple[tuple[str, int], ...]], Collection[int] | None] = {}, None
        self._targets_lock = threading.Lock()
        self._thread = threading.Thread(target=self._run, name="news", daemon=True)
        self.without_realtime = ""
        """Why the native thread has no real-time priority; empty if it has."""

    # --- lifecycle ----------------------------------------------------------------------------------------------------

    def start(self, *, realtime: bool = True) -> None:
        """Bind the sockets and start sending and receiving.

        Raises ClusterError(``address-unavailable``), which names the address.
        """
        for address, port in self._listen:
            self._sockets.append(_bound(address, port))
            self._groups.append(_multicast_socket(self._cluster_id, address, port))
        for position in range(len(self._listen)):
            self._join(position)
        listeners = [(bound.fileno(), number, False) for number, bound in enumerate(self._sockets)]
        listeners += [(group.fileno(), number, True) for number, group in enumerate(self._groups) if group is not None]
        self.without_realtime = self._native.start(tuple(listeners), realtime)
        self._thread.start()

    def stop(self) -> None:
        """Stop the threads and close the sockets."""
        self._native.stop()
        if self._thread.is_alive():
            self._thread.join(5)
        for each in (*self._sockets, *self._groups):
            if each is not None:
                each.close()

    def _run(self) -> None:
        while self._native.wait():
            self._on_news()
            if (peers := len(self._peers[0])) >= PACED_PEERS_MIN:
                time.sleep(peers * NEWS_GAP_S_PER_PEER)

    # --- operation ----------------------------------------------------------------------------------------------------

    def set_peers(
        self,
        peers: Mapping[NodeId, tuple[tuple[str, int], ...]],
        now_ms: int,
        internal: Collection[int] | None = None,
    ) -> None:
        """Set the peers and their addresses. Each is sent to from this node's address on the same network.

        ``internal`` lists the address positions that carry heartbeats; None means all. Addresses of a family that this
        node does not have are skipped.
        """
        self._native.set_peers(tuple(peers), now_ms)
        with self._targets_lock:
            self._peers = dict(peers), internal
            self._update_targets()

    def address_added(self, position: int) -> None:
        """Rejoin multicast after an address has appeared or moved to another NIC. Thread-safe; extra calls are
        harmless.
        """
        with self._targets_lock:
            if self._join(position):
                self._update_targets()

    def _join(self, position: int) -> bool:
        """Join the cluster's multicast group on a network. Return whether it was newly joined."""
        group, address = self._groups[position], self._listen[position][0]
        if group is None:
            return False
        try:
            _send_multicast_from(self._sockets[position], address)
            _join_group(group, self._cluster_id, address)
        except OSError as error:
            if error.errno != errno.EADDRINUSE:
                # Unicast stays in use.
                log.info("heartbeats.no-multicast", address=address, because=error.strerror, instead="unicast")
                self._joined.discard(position)
                return False
        new = position not in self._joined
        self._joined.add(position)
        return new

    def _update_targets(self) -> None:
        peers, internal = self._peers
        targets: list[tuple[int, int, int, bool, str, int]] = []
        on_network = [0] * len(self._sockets)
        for node, addresses in peers.items():
            for number, (address, port) in enumerate(addresses[:NETWORKS_MAX]):
                if internal is not None and number not in internal:
                    continue
                source = self._source_for(address)
                if source is not None:
                    on_network[source] += 1
                    targets.append((self._sockets[source].fileno(), node, number, False, address, port))
        for number, (address, port) in enumerate(self._listen):
            if number in self._joined and on_network[number] >= MULTICAST_PEERS_MIN:
                where = multicast_group(self._cluster_id, address)
                # From the unicast socket, so that the source is this node's address on that network.
                targets.insert(0, (self._sockets[number].fileno(), 0, 0, True, where, port))
        self._native.set_targets(tuple(targets))

    def _source_for(self, address: str) -> int | None:
        """Return the index of the socket whose address shares the longest prefix with the target, so is on its network.

        From another network's address, a heartbeat would arrive on the wrong interface or be dropped by the receiver.
        """
        version = ":" in address
        found = [number for number, (own, _) in enumerate(self._listen) if (":" in own) == version]
        target = _as_number(address)
        return min(found, key=lambda number: (_as_number(self._listen[number][0]) ^ target).bit_length(), default=None)

    def take(self) -> tuple[ReceivedHeartbeat, ...]:
        """Return the heartbeats that have arrived since the last call, oldest first."""
        return tuple([parse_heartbeat(entry) for entry in self._native.take()])

    def ages(self, now_ms: int) -> Mapping[int, list[int]]:
        """Return, for each peer and local address, the milliseconds since its last heartbeat there, or -1 if
        none came.
        """
        return self._native.ages(now_ms)

    def statistics(self) -> Mapping[str, int]:
        """Return the counters by name. Dropped datagrams are counted by reason."""
        return self._native.statistics()


def multicast_group(cluster_id: str, address: str) -> str:
    """Return the cluster's multicast address for the family of ``address``.

    It has organization scope (RFC 2365) or site scope (RFC 4291). Clusters rarely collide, and their keys differ if
    they do.
    """
    digest = hashlib.blake2b(cluster_id.encode(), digest_size=8, person=b"clussvc-mcast").digest()
    if ":" in address:
        scope = f"%{address.partition('%')[2]}" if "%" in address else ""
        return str(ipaddress.IPv6Address(b"\xff\x15" + bytes(6) + digest)) + scope
    return str(ipaddress.IPv4Address(bytes((239, 192 + (digest[0] & 3), digest[1], digest[2]))))


def _bound(address: str, port: int) -> socket.socket:
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    bound = socket.socket(family, socket.SOCK_DGRAM)
    try:
        bound.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, RECEIVE_BUFFER_BYTES)
        where = socket.getaddrinfo(address, port, family, socket.SOCK_DGRAM, 0, socket.AI_NUMERICHOST)[0][4]
        bind_early(bound, where)
    except OSError as error:
        bound.close()
        raise ClusterError(
            "address-unavailable",
            f"cannot receive heartbeats on {address} port {port}: {error.strerror}; check 'addresses' and 'port' in "
            "the node configuration file",
        ) from error
    bound.setblocking(False)
    return bound


def _send_multicast_from(bound: socket.socket, address: str) -> None:
    """Send multicast through the interface of ``address``, where peers acknowledge it. Raises OSError."""
    if bound.family == socket.AF_INET:
        bound.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_IF, socket.inet_aton(address))
        bound.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_TTL, 1)
        bound.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_LOOP, 0)
    else:
        bound.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_IF, _interface_of(address))
        bound.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_HOPS, 1)
        bound.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_LOOP, 0)


def _multicast_socket(cluster_id: str, address: str, port: int) -> socket.socket | None:
    """Open a socket for the cluster's multicast on the network of ``address``, without joining. Return None
    on failure.
    """
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    opened = socket.socket(family, socket.SOCK_DGRAM)
    try:
        opened.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, RECEIVE_BUFFER_BYTES)
        opened.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        # All networks use the same multicast address. Without this option a datagram from one network would be received
        # for all, and the loss of a network would go unnoticed.
        if family == socket.AF_INET:
            opened.setsockopt(socket.IPPROTO_IP, IP_MULTICAST_ALL, 0)
        else:
            opened.setsockopt(socket.IPPROTO_IPV6, IPV6_MULTICAST_ALL, 0)
        group = multicast_group(cluster_id, address)
        opened.bind(socket.getaddrinfo(group, port, family, socket.SOCK_DGRAM, 0, socket.AI_NUMERICHOST)[0][4])
    except OSError as error:
        opened.close()
        log.info("heartbeats.no-multicast", address=address, because=error.strerror, instead="unicast")
        return None
    opened.setblocking(False)
    return opened


def _join_group(opened: socket.socket, cluster_id: str, address: str) -> None:
    """Join the multicast group. Raises OSError, with EADDRINUSE if it is already joined."""
    group = multicast_group(cluster_id, address)
    if opened.family == socket.AF_INET:
        request = socket.inet_aton(group) + socket.inet_aton(address)
        opened.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, request)
    else:
        packed = socket.inet_pton(opened.family, group.partition("%")[0])
        opened.setsockopt(
            socket.IPPROTO_IPV6, socket.IPV6_JOIN_GROUP, packed + struct.pack("@I", _interface_of(address))
        )


def _interface_of(address: str) -> int:
    """Return the index of the interface that has this IPv6 address. Raises OSError if none has it.

    By default the kernel would pick one interface for all networks, and their datagrams would be mixed up.
    """
    plain, _, scope = address.partition("%")
    if scope:
        return int(scope) if scope.isdecimal() else socket.if_nametoindex(scope)
    wanted = ipaddress.ip_address(plain)
    for known in rtnetlink.own_addresses():
        if known.address == wanted:
            return known.index
    raise OSError(errno.EADDRNOTAVAIL, f"no interface has the address {address}")


def _as_number(address: str) -> int:
    return int(ipaddress.ip_address(address.partition("%")[0]))
