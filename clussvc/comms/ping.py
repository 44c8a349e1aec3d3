"""Asks ping targets on a network whether they are there: ICMP echo, from the node's own address on it.

A network counts as silent when none of its targets has answered for a while; one answer of one target is enough. With
no right to send ICMP nothing is known, and nothing is said. Targets of another family than the node's own address
cannot be asked from there; if there are no others, nothing is known either.
"""

from __future__ import annotations

import contextlib
import os
import socket
import struct
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

import structlog

INTERVAL_S: Final = 1.0
"""How often every target is asked."""
SILENCE_S: Final = 3.0
"""After so long without an answer a network counts as silent: three questions."""
REOPEN_S: Final = 5.0
"""How often it is tried again where nobody could be asked: an IPv6 address cannot be used for a moment after its link
has come up."""
REPLIES_MAX: Final = 64
"""Datagrams that are read from one socket at a time; a raw socket hears all ICMP of the machine."""

_ICMP: Final = struct.Struct("!BBHHH")
_TOKEN_BYTES: Final = 16
_ICMPV6_FILTER: Final = 1
"""Linux: which types a raw socket is not to hear, a bit for each. Python has no name for it."""

log = structlog.get_logger()

_Source = tuple[str, str, tuple[str, ...]]


@dataclass(frozen=True, slots=True, kw_only=True)
class _Family:
    """What differs between the two ways to ask."""

    number: socket.AddressFamily
    protocol: int
    request: int
    reply: int


_IPV4: Final = _Family(number=socket.AF_INET, protocol=socket.IPPROTO_ICMP, request=8, reply=0)
_IPV6: Final = _Family(number=socket.AF_INET6, protocol=socket.IPPROTO_ICMPV6, request=128, reply=129)


@dataclass(slots=True)
class _NetworkState:
    """What is known of one network."""

    source: _Source
    family: _Family
    targets: Mapping[bytes, tuple[str | int, ...]]
    """Where to ask, by the bytes of the address."""
    socket: socket.socket
    has_ip_header: bool
    """Whether the header of IP comes before what is read."""
    since_s: float
    """When the newest answer came, or asking began."""
    token: bytes = field(default_factory=lambda: os.urandom(_TOKEN_BYTES))
    next_s: float = 0.0
    number: int = 0


class Pinger:
    """Asks on any number of networks, which are known by a number each; ``step`` does what is due and never waits."""

    def __init__(self) -> None:
        self._networks: dict[int, _NetworkState] = {}
        self._failed: dict[_Source, float] = {}
        """Where nobody could be asked, and when it is tried again."""

    def filenos(self) -> list[int]:
        """What becomes readable when an answer comes."""
        return [network.socket.fileno() for network in self._networks.values()]

    def step(self, wanted: Mapping[int, _Source], now_s: float) -> None:
        """Read answers and ask what is due. ``wanted``: own address, interface (or empty) and targets by network."""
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
        """The networks of which no target has answered for SILENCE_S, with their targets."""
        return {
            number: network.source[2]
            for number, network in self._networks.items()
            if now_s - network.since_s >= SILENCE_S
        }

    def close(self) -> None:
        """Close all sockets."""
        for network in self._networks.values():
            network.socket.close()
        self._networks.clear()

    def _open(self, number: int, source: _Source, now_s: float) -> None:
        address, interface, targets = source
        family = _IPV6 if ":" in address else _IPV4
        why = "no target has an address of the same family"
        where = _socket_addresses(family, interface or address.partition("%")[2], targets)
        for kind in (socket.SOCK_RAW, socket.SOCK_DGRAM) if where else ():
            try:
                opened = socket.socket(family.number, kind | socket.SOCK_CLOEXEC, family.protocol)
            except OSError as error:
                why = error.strerror or str(error)
                continue
            try:
                if interface:
                    # Else an answer through another network would do as well.
                    with contextlib.suppress(PermissionError):
                        opened.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, interface.encode())
                if family is _IPV6 and kind == socket.SOCK_RAW:
                    opened.setsockopt(family.protocol, _ICMPV6_FILTER, _all_but(family.reply))
                opened.bind(_numeric(family, address))
                opened.setblocking(False)
            except OSError as error:
                opened.close()
                why = error.strerror or str(error)
                continue
            self._failed.pop(source, None)
            has_ip_header = family is _IPV4 and kind == socket.SOCK_RAW
            self._networks[number] = _NetworkState(
                source=source, family=family, targets=where, socket=opened, has_ip_header=has_ip_header, since_s=now_s
            )
            return
        if source not in self._failed:
            log.warning("ping.impossible", address=address, because=why)
        self._failed[source] = now_s + REOPEN_S

    def _send_requests(self, network: _NetworkState) -> None:
        network.number = (network.number + 1) & 0xFFFF
        body = _ICMP.pack(network.family.request, 0, 0, 0x636C, network.number) + network.token
        # The kernel sums up what it sends by IPv6, since the addresses are part of that sum.
        sum_ = _checksum(body) if network.family is _IPV4 else 0
        checked = _ICMP.pack(network.family.request, 0, sum_, 0x636C, network.number) + network.token
        for target in network.targets.values():
            # A target that cannot be reached by any route is one that does not answer.
            with contextlib.suppress(OSError):
                network.socket.sendto(checked, target)

    def _read_replies(self, network: _NetworkState) -> bool:
        """Read what has come; whether an answer to one of our questions is among it."""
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


def _socket_addresses(family: _Family, interface: str, targets: tuple[str, ...]) -> dict[bytes, tuple[str | int, ...]]:
    """The targets of that family, as the system wants them; link-local ones are asked through the interface."""
    found = {}
    for target in targets:
        if (":" in target) == (family is _IPV6):
            with contextlib.suppress(OSError):
                packed = socket.inet_pton(family.number, target)
                local = family is _IPV6 and packed[0] == 0xFE and packed[1] & 0xC0 == 0x80
                found[packed] = _numeric(family, f"{target}%{interface}" if local and interface else target)
    return found


def _numeric(family: _Family, address: str) -> tuple[str | int, ...]:
    """Raises OSError."""
    found = socket.getaddrinfo(address, 0, family.number, socket.SOCK_DGRAM, 0, socket.AI_NUMERICHOST)[0][4]
    return tuple(each for each in found if not isinstance(each, bytes))


def _all_but(kind: int) -> bytes:
    """The filter that lets one type through; the words are the machine's own."""
    words = [0xFFFFFFFF] * 8
    words[kind >> 5] &= ~(1 << (kind & 31)) & 0xFFFFFFFF
    return struct.pack("@8I", *words)


def _checksum(data: bytes) -> int:
    """The checksum of the Internet (RFC 1071), over an even number of bytes."""
    total: int = sum(struct.unpack(f"!{len(data) // 2}H", data))
    while total >> 16:
        total = (total & 0xFFFF) + (total >> 16)
    return ~total & 0xFFFF
