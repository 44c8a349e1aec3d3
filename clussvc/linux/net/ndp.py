"""IPv6 neighbour discovery (RFC 4861): duplicate address detection and unsolicited neighbour advertisements.

An unsolicited neighbor advertisement is IPv6's counterpart of gratuitous ARP.

The kernel's own duplicate detection (RFC 4862) takes one to two seconds. An address that fails over is therefore probed
here first, as with ARP (:mod:`clussvc.linux.net.arp`); its holder replies within a millisecond. The kernel then allows
the address to be used while it probes again (optimistic DAD, RFC 4429), and removes it if a late reply arrives. Unlike
with IPv4, a Linux interface never answers for another interface's address.
"""

from __future__ import annotations

import contextlib
import socket
import struct
import threading
import time
from collections.abc import Callable, Collection
from ipaddress import IPv6Address
from pathlib import Path
from typing import Final

from clussvc.linux.net import rtnetlink
from clussvc.linux.net.arp import ANNOUNCEMENT_DELAYS_S, CHECK_S, LATE_FRAMES_MAX, PROBES
from clussvc.linux.net.rtnetlink import Link

_ETHERTYPE: Final = 0x86DD
_SOLICITATION, _ADVERTISEMENT = 135, 136
_TARGET_LINK: Final = 2
"""The target link-layer address option."""
_IS_ROUTER, _OVERRIDES = 0x80000000, 0x20000000
_HOPS: Final = 255
"""The hop limit that proves that a packet has not passed a router."""
_HEADER: Final = struct.Struct("!IHBB16s16s")
_MESSAGE: Final = struct.Struct("!BBHI16s")
_PSEUDO: Final = struct.Struct("!16s16sII")
_ALL_NODES: Final = IPv6Address("ff02::1")
_SOLICITED_NODE_PREFIX: Final = int(IPv6Address("ff02::1:ff00:0"))
_UNSPECIFIED: Final = IPv6Address("::")
_ICMP_FILTER: Final = 1


def find_duplicate(
    link: Link,
    own: Collection[bytes],
    address: IPv6Address,
    duration_s: float = CHECK_S,
    *,
    cancelled: threading.Event | None = None,
) -> str:
    """Return the MAC address, or else the source address, of a host that has ``address``; empty if there is none.

    ``own`` holds the MAC addresses of this machine. No probe is sent once ``cancelled`` is set. Raises OSError.
    """
    solicited = IPv6Address(_SOLICITED_NODE_PREFIX | int(address) & 0xFFFFFF)
    with socket.socket(socket.AF_INET6, socket.SOCK_RAW | socket.SOCK_CLOEXEC, socket.IPPROTO_ICMPV6) as answers:
        answers.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, link.name.encode())
        # The filter has one bit for each message type to block.
        wanted = (1 << 256) - 1 ^ 1 << _ADVERTISEMENT
        words = [wanted >> 32 * number & 0xFFFFFFFF for number in range(8)]
        answers.setsockopt(socket.IPPROTO_ICMPV6, _ICMP_FILTER, struct.pack("=8I", *words))
        for _ in range(PROBES):
            if cancelled is not None and cancelled.is_set():
                break
            _send(link, _message(_UNSPECIFIED, solicited, _SOLICITATION, 0, address))
            deadline_s, late_frames = time.monotonic() + duration_s / PROBES, 0
            # A thread that was delayed beyond the deadline must still read the replies that have arrived meanwhile.
            while late_frames < LATE_FRAMES_MAX:
                answers.settimeout(max(0.0, deadline_s - time.monotonic()))
                try:
                    message, sender = answers.recvfrom(2048)
                except (TimeoutError, BlockingIOError):
                    break
                if message[8:24] == address.packed:
                    hardware = message[26:32] if message[24:26] == bytes((_TARGET_LINK, 1)) else b""
                    if hardware not in own:
                        return hardware.hex(":") or str(sender[0])
                late_frames += time.monotonic() >= deadline_s
    return ""


def announce(link: Link, address: IPv6Address) -> None:
    """Advertise the address to all neighbours, overriding their caches. Raises OSError."""
    router = False
    with contextlib.suppress(OSError):
        router = Path(f"/proc/sys/net/ipv6/conf/{link.name}/forwarding").read_text().strip() != "0"
    flags = _OVERRIDES | (_IS_ROUTER if router else 0)
    option = bytes((_TARGET_LINK, 1)) + link.hardware
    _send(link, _message(address, _ALL_NODES, _ADVERTISEMENT, flags, address, option))


class Ipv6Claim:
    """Announces and defends one IPv6 address on one interface, from the moment it was added.

    Each repeated announcement comes with a new probe. Another host that has the address is answered once. If it claims
    the address again, the address is lost.
    """

    def __init__(self, link: Link, address: IPv6Address, *, lost: Callable[[str], None], heeds_others: bool) -> None:
        """``lost`` is called with the result of :func:`find_duplicate`, but only with ``heeds_others``."""
        self._link = link
        self._address = address
        self._lost = lost
        self._heeds_others = heeds_others
        self._lock = threading.Lock()
        self._announcing = False
        self._stopped = threading.Event()

    def announce(self) -> None:
        """Advertise the address now and repeat that for some seconds. Does nothing during such a series.

        Raises OSError.
        """
        with self._lock:
            if self._announcing or self._stopped.is_set():
                return
            self._announcing = True
        try:
            announce(self._link, self._address)
        except OSError:
            self._announcing = False
            raise
        threading.Thread(target=self._follow_up, args=(time.monotonic(),), name="announcer", daemon=True).start()

    def end(self) -> None:
        """Stop claiming the address."""
        self._stopped.set()

    def _follow_up(self, begin_s: float) -> None:
        claims = 0
        # If the link goes down meanwhile, the kernel's link event reports that.
        with contextlib.suppress(OSError):
            for delay_s in ANNOUNCEMENT_DELAYS_S[1:]:
                if self._stopped.wait(max(begin_s + delay_s - time.monotonic(), 0)):
                    break
                own = {link.hardware for link in rtnetlink.links()}
                other = ""
                if self._heeds_others:
                    other = find_duplicate(self._link, own, self._address, cancelled=self._stopped)
                claims += bool(other)
                if claims > 1:
                    if not self._stopped.is_set():
                        self._lost(other)
                    break
                if not self._stopped.is_set():
                    announce(self._link, self._address)
        self._announcing = False


def _send(link: Link, packet: bytes) -> None:
    target = IPv6Address(packet[24:40])
    with socket.socket(socket.AF_PACKET, socket.SOCK_RAW | socket.SOCK_CLOEXEC, 0) as wire:
        wire.bind((link.name, 0))
        wire.send(b"\x33\x33" + target.packed[12:] + link.hardware + struct.pack("!H", _ETHERTYPE) + packet)


def _message(
    source: IPv6Address, target: IPv6Address, kind: int, flags: int, about: IPv6Address, option: bytes = b""
) -> bytes:
    body = _MESSAGE.pack(kind, 0, 0, flags, about.packed) + option
    summed = _PSEUDO.pack(source.packed, target.packed, len(body), socket.IPPROTO_ICMPV6) + body
    total = sum(struct.unpack(f"!{len(summed) // 2}H", summed))
    while total >> 16:
        total = (total & 0xFFFF) + (total >> 16)
    body = body[:2] + struct.pack("!H", ~total & 0xFFFF) + body[4:]
    return _HEADER.pack(6 << 28, len(body), socket.IPPROTO_ICMPV6, _HOPS, source.packed, target.packed) + body
