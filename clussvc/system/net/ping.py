"""Ping targets: ICMP echo requests from the node's own address on each network.

A network is silent when none of its targets has replied for some time. One reply from one target is enough. Without
permission to send ICMP nothing is reported. Targets of another address family than the node's address are skipped, and
if there are no others, nothing is reported either.

A typical target is the default gateway.
"""

from __future__ import annotations

import contextlib
import os
import select
import socket
import struct
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

import structlog

from clussvc.system.net.ndp import checksum
from clussvc.system.process.load import wait_step_ms, work_ms

INTERVAL_S: Final = 1.0
"""Interval between echo requests to each target."""
SILENCE_S: Final = 3.0
"""Time without a reply, or three requests, after which a network is silent."""
REOPEN_S: Final = 5.0
"""Retry interval for a socket that could not be opened. An IPv6 address is unusable just after its link comes up."""
REPLIES_MAX: Final = 64
"""Maximum datagrams read from one socket per step. A raw socket receives all of the machine's ICMP."""

_ICMP: Final = struct.Struct("!BBHHH")
_TOKEN_BYTES: Final = 16
_ICMPV6_FILTER: Final = 1
"""Linux socket option with one bit for each ICMPv6 type that a raw socket ignores. Python lacks it."""

log = structlog.get_logger()

_Source = tuple[str, str, tuple[str, ...]]


@dataclass(frozen=True, slots=True, kw_only=True)
class _Family:
    """The constants that differ between IPv4 and IPv6."""

    number: socket.AddressFamily
    protocol: int
    request: int
    reply: int


_IPV4: Final = _Family(number=socket.AF_INET, protocol=socket.IPPROTO_ICMP, request=8, reply=0)
_IPV6: Final = _Family(number=socket.AF_INET6, protocol=socket.IPPROTO_ICMPV6, request=128, reply=129)


@dataclass(slots=True)
class _NetworkState:
    """The ping state of one network."""

    source: _Source
    family: _Family
    targets: Mapping[bytes, tuple[str | int, ...]]
    """The socket address of each target, by packed IP address."""
    socket: socket.socket
    has_ip_header: bool
    """Whether received data starts with the IP header."""
    since_s: float
    """When the last reply arrived, or pinging began."""
    token: bytes = field(default_factory=lambda: os.urandom(_TOKEN_BYTES))
    next_s: float = 0.0
    number: int = 0


class Pinger:
    """Pings targets on any number of numbered networks. ``step`` does the work that is due and never blocks."""

    def __init__(self) -> None:
        self._networks: dict[int, _NetworkState] = {}
        self._failed: dict[_Source, float] = {}
        """The sources whose socket could not be opened, and when to retry."""

    def filenos(self) -> list[int]:
        """Return the file descriptors on which replies arrive."""
        return [network.socket.fileno() for network in self._networks.values()]

    def sources(self) -> dict[int, _Source]:
        """Return the networks whose sockets are open."""
        return {number: network.source for number, network in self._networks.items()}

    def step(self, wanted: Mapping[int, _Source], now_s: float) -> None:
        """Read replies and send the requests that are due.

        ``wanted`` gives the source address, the interface (may be empty) and the targets of each network.
        """
        for number in [number for number, network in self._networks.items() if wanted.get(number) != network.source]:
            self._networks.pop(number).socket.close()
        sources = set(wanted.values())
        self._failed = {source: again_s for source, again_s in self._failed.items() if source in sources}
        for number, source in wanted.items():
            if number not in self._networks and self._failed.get(source, now_s) <= now_s:
                self._open(number, source, now_s)
        for network in self._networks.values():
            if self._read_replies(network):
                network.since_s = now_s
            if now_s >= network.next_s:
                network.next_s = now_s + INTERVAL_S
                self._send_requests(network)

    def silent(self, now_s: float) -> dict[int, tuple[str, ...]]:
        """Return the networks on which no target has replied for SILENCE_S, with their targets."""
        return {
            number: network.source[2]
            for number, network in self._networks.items()
            if now_s - network.since_s >= SILENCE_S
        }

    def replied_after(self, time_s: float) -> bool:
        """Return whether a reply has arrived after this time, which must not precede the start of pinging."""
        return any(network.since_s > time_s for network in self._networks.values())

    def close(self) -> None:
        """Close all sockets."""
        for network in self._networks.values():
            network.socket.close()
        self._networks.clear()

    def _open(self, number: int, source: _Source, now_s: float) -> None:
        address, interface, targets = source
        family = _IPV6 if ":" in address else _IPV4
        reason = "no target has an address of the same family"
        where = _socket_addresses(family, interface or address.partition("%")[2], targets)
        for kind in (socket.SOCK_RAW, socket.SOCK_DGRAM) if where else ():
            try:
                opened = socket.socket(family.number, kind | socket.SOCK_CLOEXEC, family.protocol)
            except OSError as error:
                reason = error.strerror or str(error)
                continue
            try:
                if interface:
                    # Otherwise a reply through another network would count too.
                    with contextlib.suppress(PermissionError):
                        opened.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, interface.encode())
                if family is _IPV6 and kind == socket.SOCK_RAW:
                    opened.setsockopt(family.protocol, _ICMPV6_FILTER, _all_but(family.reply))
                opened.bind(_numeric(family, address))
                opened.setblocking(False)
            except OSError as error:
                opened.close()
                reason = error.strerror or str(error)
                continue
            self._failed.pop(source, None)
            has_ip_header = family is _IPV4 and kind == socket.SOCK_RAW
            self._networks[number] = _NetworkState(
                source=source, family=family, targets=where, socket=opened, has_ip_header=has_ip_header, since_s=now_s
            )
            return
        if source not in self._failed:
            log.warning("ping.impossible", address=address, because=reason)
        self._failed[source] = now_s + REOPEN_S

    def _send_requests(self, network: _NetworkState) -> None:
        network.number = (network.number + 1) & 0xFFFF
        body = _ICMP.pack(network.family.request, 0, 0, 0x636C, network.number) + network.token
        # The kernel computes the ICMPv6 checksum, because it covers the addresses.
        sum_ = checksum(body) if network.family is _IPV4 else 0
        checked = _ICMP.pack(network.family.request, 0, sum_, 0x636C, network.number) + network.token
        for target in network.targets.values():
            # A target without a route counts as not replying.
            with contextlib.suppress(OSError):
                network.socket.sendto(checked, target)

    def _read_replies(self, network: _NetworkState) -> bool:
        """Read pending datagrams, and return whether one is a reply to our requests."""
        found = False
        for _ in range(REPLIES_MAX):
            try:
                data, sender = network.socket.recvfrom(2_048)
            except OSError:
                return found
            if network.has_ip_header:
                data = data[(data[0] & 0x0F) * 4 :] if data else data
            whole = len(data) >= _ICMP.size and data[0] == network.family.reply
            known = socket.inet_pton(network.family.number, sender[0].partition("%")[0]) in network.targets
            found = found or (whole and known and data[_ICMP.size :].startswith(network.token))
        return found


def any_replies(addresses: Sequence[str], timeout_s: float) -> bool | None:
    """Ping numeric addresses until one replies. Return False on timeout, and None if none can be pinged."""
    parts = (each.partition("%") for each in addresses)
    sources = [("::" if ":" in host else "0.0.0.0", zone, (host,)) for host, _, zone in parts]  # noqa: S104 -- any source
    started_s, poller = time.monotonic(), select.poll()
    with contextlib.closing(Pinger()) as pinger:
        pinger.step(dict(enumerate(sources)), started_s)
        if not pinger.filenos():
            return None
        for number in pinger.filenos():
            poller.register(number, select.POLLIN)
        opened = pinger.sources()
        deadline_ms = work_ms() + round(1000 * timeout_s)
        while not pinger.replied_after(started_s) and (left_ms := deadline_ms - work_ms()) > 0:
            poller.poll(min(wait_step_ms(left_ms), 1000 * INTERVAL_S))
            pinger.step(opened, time.monotonic())
        return pinger.replied_after(started_s)


def _socket_addresses(family: _Family, interface: str, targets: tuple[str, ...]) -> dict[bytes, tuple[str | int, ...]]:
    """Return the socket addresses of the targets of one family. Link-local targets are scoped to the interface."""
    found = {}
    for target in targets:
        if (":" in target) == (family is _IPV6):
            with contextlib.suppress(OSError):
                packed = socket.inet_pton(family.number, target)
                local = family is _IPV6 and packed[0] == 0xFE and packed[1] & 0xC0 == 0x80
                found[packed] = _numeric(family, f"{target}%{interface}" if local and interface else target)
    return found


def _numeric(family: _Family, address: str) -> tuple[str | int, ...]:
    """Convert a numeric address to a socket address. Raises OSError."""
    found = socket.getaddrinfo(address, 0, family.number, socket.SOCK_DGRAM, 0, socket.AI_NUMERICHOST)[0][4]
    return tuple(each for each in found if not isinstance(each, bytes))


def _all_but(kind: int) -> bytes:
    """Return an ICMPv6 filter that passes only one type, in native byte order."""
    words = [0xFFFFFFFF] * 8
    words[kind >> 5] &= ~(1 << (kind & 31)) & 0xFFFFFFFF
    return struct.pack("@8I", *words)
