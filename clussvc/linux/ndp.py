"""Asking whether somebody has an IPv6 address, and telling that we have it now: neighbour discovery (RFC 4861).

The kernel asks by itself (RFC 4862), but takes one to two seconds for it. So an address that fails over is asked for
here first, as with ARP (:mod:`clussvc.linux.arp`): whoever has it answers within a millisecond. Then the kernel lets it
be used while it asks anew (RFC 4429), and takes it away when somebody is late. Other than with IPv4, no card of Linux
answers for the address of another.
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

from clussvc.linux import rtnetlink
from clussvc.linux.arp import ANNOUNCEMENT_DELAYS_S, PROBE_INTERVAL_S, PROBES
from clussvc.linux.rtnetlink import Link

_ETHERTYPE: Final = 0x86DD
_SOLICITATION, _ADVERTISEMENT = 135, 136
_TARGET_LINK: Final = 2
"""The option with the link address of who has the address."""
_IS_ROUTER, _OVERRIDES = 0x80000000, 0x20000000
_HOPS: Final = 255
"""No router lets such a packet through."""
_HEADER: Final = struct.Struct("!IHBB16s16s")
_MESSAGE: Final = struct.Struct("!BBHI16s")
_PSEUDO: Final = struct.Struct("!16s16sII")
_ALL_NODES: Final = IPv6Address("ff02::1")
_ASKED: Final = int(IPv6Address("ff02::1:ff00:0"))
_NOBODY: Final = IPv6Address("::")
_ICMP_FILTER: Final = 1


def find_duplicate(link: Link, own: Collection[bytes], address: IPv6Address) -> str:
    """The hardware address of a host that has ``address``, or its other address; empty: nobody answered.

    ``own`` are the hardware addresses of this machine. Takes PROBES * PROBE_INTERVAL_S. Raises OSError.
    """
    asked = IPv6Address(_ASKED | int(address) & 0xFFFFFF)
    with socket.socket(socket.AF_INET6, socket.SOCK_RAW | socket.SOCK_CLOEXEC, socket.IPPROTO_ICMPV6) as answers:
        answers.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, link.name.encode())
        # One bit for each kind of message that is not wanted.
        wanted = (1 << 256) - 1 ^ 1 << _ADVERTISEMENT
        words = [wanted >> 32 * number & 0xFFFFFFFF for number in range(8)]
        answers.setsockopt(socket.IPPROTO_ICMPV6, _ICMP_FILTER, struct.pack("=8I", *words))
        for _ in range(PROBES):
            _send(link, _message(_NOBODY, asked, _SOLICITATION, 0, address))
            deadline_s = time.monotonic() + PROBE_INTERVAL_S
            while (left_s := deadline_s - time.monotonic()) > 0:
                answers.settimeout(left_s)
                with contextlib.suppress(TimeoutError):
                    message, sender = answers.recvfrom(2048)
                    if message[8:24] == address.packed:
                        hardware = message[26:32] if message[24:26] == bytes((_TARGET_LINK, 1)) else b""
                        if hardware not in own:
                            return hardware.hex(":") or str(sender[0])
    return ""


def announce(link: Link, address: IPv6Address) -> None:
    """Tell all neighbours that the address is at this card, whatever they knew. Raises OSError."""
    router = False
    with contextlib.suppress(OSError):
        router = Path(f"/proc/sys/net/ipv6/conf/{link.name}/forwarding").read_text().strip() != "0"
    marks = _OVERRIDES | (_IS_ROUTER if router else 0)
    option = bytes((_TARGET_LINK, 1)) + link.hardware
    _send(link, _message(address, _ALL_NODES, _ADVERTISEMENT, marks, address, option))


class Claim:
    """One address on one card, from the moment in which it was added.

    It is announced, and asked for again each time. Another host that has it is answered once; when it insists, the
    address is lost to it.
    """

    def __init__(self, link: Link, address: IPv6Address, *, lost: Callable[[str], None], heeds_others: bool) -> None:
        """``lost`` is called with what :func:`find_duplicate` says, and never without ``heeds_others``."""
        self._link = link
        self._address = address
        self._lost = lost
        self._heeds_others = heeds_others
        self._lock = threading.Lock()
        self._announcing = False
        self._over = threading.Event()

    def announce(self) -> None:
        """Tell all neighbours now, and again for some seconds. Nothing happens while that is under way.

        Raises OSError.
        """
        with self._lock:
            if self._announcing or self._over.is_set():
                return
            self._announcing = True
        try:
            announce(self._link, self._address)
        except OSError:
            self._announcing = False
            raise
        threading.Thread(target=self._follow_up, args=(time.monotonic(),), name="announcer", daemon=True).start()

    def end(self) -> None:
        """Claim the address no more."""
        self._over.set()

    def _follow_up(self, begin_s: float) -> None:
        claims = 0
        # A link that goes down meanwhile is reported by the kernel's event.
        with contextlib.suppress(OSError):
            for delay_s in ANNOUNCEMENT_DELAYS_S[1:]:
                if self._over.wait(max(begin_s + delay_s - time.monotonic(), 0)):
                    break
                own = {link.hardware for link in rtnetlink.links()}
                other = find_duplicate(self._link, own, self._address) if self._heeds_others else ""
                claims += bool(other)
                if claims > 1:
                    if not self._over.is_set():
                        self._lost(other)
                    break
                announce(self._link, self._address)
        self._announcing = False


def _send(link: Link, packet: bytes) -> None:
    target = IPv6Address(packet[24:40])
    with socket.socket(socket.AF_PACKET, socket.SOCK_RAW | socket.SOCK_CLOEXEC, 0) as wire:
        wire.bind((link.name, 0))
        wire.send(b"\x33\x33" + target.packed[12:] + link.hardware + struct.pack("!H", _ETHERTYPE) + packet)


def _message(
    source: IPv6Address, target: IPv6Address, kind: int, marks: int, about: IPv6Address, option: bytes = b""
) -> bytes:
    body = _MESSAGE.pack(kind, 0, 0, marks, about.packed) + option
    summed = _PSEUDO.pack(source.packed, target.packed, len(body), socket.IPPROTO_ICMPV6) + body
    total = sum(struct.unpack(f"!{len(summed) // 2}H", summed))
    while total >> 16:
        total = (total & 0xFFFF) + (total >> 16)
    body = body[:2] + struct.pack("!H", ~total & 0xFFFF) + body[4:]
    return _HEADER.pack(6 << 28, len(body), socket.IPPROTO_ICMPV6, _HOPS, source.packed, target.packed) + body
