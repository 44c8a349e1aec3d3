"""ARP and IPv6 neighbour discovery responder for the virtual addresses, on a packet socket.

A socket for all protocols costs time for every frame of the interface, so it is used only for IPv6 addresses. A classic
BPF filter then drops all other frames in the kernel. The replies are built by :mod:`clussvc.nlb.packets.neighbour`.
"""

from __future__ import annotations

import contextlib
import socket
from collections.abc import Sequence
from typing import Final

from clussvc.nlb.mac import Address
from clussvc.nlb.packets.neighbour import announcement, build_reply
from clussvc.system.net.rtnetlink import Link
from clussvc.system.syscalls import attach_socket_filter

_ETH_P_ALL, _ETH_P_ARP = 3, 0x0806
_SOL_PACKET, _PACKET_IGNORE_OUTGOING = 263, 23
_FRAME_BYTES_MAX: Final = 256
"""Number of bytes read from a frame. Longer frames are truncated, but every request is shorter than this."""
_FRAMES_AT_ONCE: Final = 64

_FILTER: Final = (
    (0x28, 0, 0, 12),  # ldh [12]: the EtherType
    (0x15, 5, 0, 0x0806),  # ARP: accept
    (0x15, 0, 5, 0x86DD),  # not IPv6: drop
    (0x30, 0, 0, 20),  # ldb [20]: the next header
    (0x15, 0, 3, 58),  # not ICMPv6: drop
    (0x30, 0, 0, 54),  # ldb [54]: the type
    (0x15, 0, 1, 135),  # not a neighbour solicitation: drop
    (0x06, 0, 0, _FRAME_BYTES_MAX),
    (0x06, 0, 0, 0),
)


class ArpResponder:
    """The responder on one interface. Call :meth:`serve` when ``fileno`` becomes readable."""

    def __init__(self, link: Link, vips: Sequence[Address], cluster_mac: bytes) -> None:
        """Open the socket. Raises OSError."""
        self._vips = frozenset(vips)
        self._cluster_mac = cluster_mac
        self._own_mac = link.hardware
        self.answered = 0
        self.has_received = False
        """Set by every frame from another machine. The caller clears it."""
        self._socket = socket.socket(socket.AF_PACKET, socket.SOCK_RAW | socket.SOCK_CLOEXEC, 0)
        try:
            attach_socket_filter(self._socket, _FILTER)
            # Otherwise the kernel clones every outgoing frame before it runs the filter.
            self._socket.setsockopt(_SOL_PACKET, _PACKET_IGNORE_OUTGOING, 1)
            has_ipv6 = any(vip.version == 6 for vip in vips)
            self._socket.bind((link.name, _ETH_P_ALL if has_ipv6 else _ETH_P_ARP))
            self._socket.setblocking(False)
        except BaseException:
            self._socket.close()
            raise

    def fileno(self) -> int:
        """Return the socket's descriptor, for a selector."""
        return self._socket.fileno()

    def serve(self, *, answer: bool = True) -> None:
        """Answer or discard a bounded number of pending requests. The rest are left for the next call."""
        for _ in range(_FRAMES_AT_ONCE):
            try:
                frame = self._socket.recv(_FRAME_BYTES_MAX)
            except BlockingIOError, OSError:
                return
            self.has_received = True
            reply = build_reply(frame, self._vips, self._cluster_mac, self._own_mac) if answer else None
            if reply is not None:
                # A link that goes down is reported elsewhere, and the neighbour repeats its request.
                with contextlib.suppress(OSError):
                    self._socket.send(reply)
                    self.answered += 1

    def announce(self) -> None:
        """Announce the virtual addresses by gratuitous ARP or unsolicited neighbour advertisement."""
        for vip in sorted(self._vips, key=str):
            with contextlib.suppress(OSError):
                self._socket.send(announcement(vip, self._cluster_mac, self._own_mac))

    def close(self) -> None:
        """Stop answering."""
        self._socket.close()
