"""ARP over a packet socket: duplicate address detection and gratuitous ARP (GARP).

A gratuitous ARP updates the ARP cache of every neighbour after an address has moved.

The duplicate probe follows RFC 5227 (the sender address is zero, so no ARP table changes) but is faster. The RFC gives
a new host seven seconds, while an address that fails over is needed within a fraction of a second. A host on the local
network replies within a millisecond, and a slower one is detected while the address is announced (RFC 5227, 2.4).

A reply is identified by its MAC address and may come from another interface of this machine, because Linux answers on
every interface for all its addresses. :mod:`clussvc.system.net.conflicts` decides whether it is a conflict.
"""

from __future__ import annotations

import ipaddress
import os
import select
import socket
import struct
import threading
import time
from collections.abc import Collection
from typing import Final, Self

from clussvc.system.cancellation import raise_if_aborted
from clussvc.system.net.conflicts import BROADCAST, CHECK_S, LATE_FRAMES_MAX, describe, find_holder
from clussvc.system.syscalls import attach_socket_filter

_ETHERTYPE: Final = 0x0806
_ARP: Final = struct.Struct("!HHBBH6s4s6s4s")
_REQUEST: Final = 1
_REPLY: Final = 2
_UNSPECIFIED: Final = bytes(4)


def _frame(
    operation: int, hardware: bytes, sender: bytes, target_hardware: bytes, target: bytes, to: bytes = BROADCAST
) -> bytes:
    body = _ARP.pack(1, 0x0800, 6, 4, operation, hardware, sender, target_hardware, target)
    return to + hardware + struct.pack("!H", _ETHERTYPE) + body


def find_duplicate(
    interface: str, hardware: bytes, own: Collection[bytes], address: ipaddress.IPv4Address, duration_s: float = CHECK_S
) -> str:
    """Return the MAC address of a host that has ``address`` or is also probing for it; empty if there is none.

    ``own`` holds the MAC addresses of this machine. Raises OSError.
    """
    with ArpListener(interface, hardware, address) as listener:
        holder = find_holder(listener, own, duration_s)
        return describe(holder or min(listener.probers.difference(own), default=b""))


def _frames_about(address: ipaddress.IPv4Address) -> list[tuple[int, int, int, int]]:
    """Return a socket filter. Without it, n addresses that start together would each read the frames of all n."""
    return [
        (0x20, 0, 0, 28),  # load the sender's address
        (0x15, 2, 0, int(address)),  # ours: accept
        (0x20, 0, 0, 38),  # load the target's address
        (0x15, 0, 1, int(address)),  # not ours: drop
        (0x06, 0, 0, 2048),
        (0x06, 0, 0, 0),
    ]


class ArpListener:
    """Listens on one interface for claims to an address. Use it as a context manager. Raises OSError."""

    def __init__(self, interface: str, hardware: bytes, address: ipaddress.IPv4Address) -> None:
        self._hardware = hardware
        self._address = address.packed
        self.probers: set[bytes] = set()
        """The MAC addresses of other interfaces that were seen probing for the address."""
        self.wire = packet_socket()
        try:
            attach_socket_filter(self.wire, _frames_about(address))
            self.wire.bind((interface, _ETHERTYPE))
        except OSError:
            self.wire.close()
            raise
        self._poller = select.poll()
        self._poller.register(self.wire, select.POLLIN)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        close_in_background(self.wire)

    def probe(self, to: bytes = BROADCAST) -> None:
        """Send an ARP probe with a zero sender address. A host that has the address replies even if it ignores
        announcements.
        """
        raise_if_aborted()
        self.wire.send(_frame(_REQUEST, self._hardware, _UNSPECIFIED, bytes(6), self._address, to))

    def wait(self, limit_s: float) -> bytes:
        """Return the MAC address of the next other interface that claims the address; empty on timeout."""
        deadline_s = time.monotonic() + limit_s
        late_frames = 0
        # A thread that was delayed beyond the timeout must still read the frames that have arrived meanwhile.
        while late_frames < LATE_FRAMES_MAX and self._poller.poll(max(0.0, deadline_s - time.monotonic()) * 1000):
            frame = self.wire.recv(2048)
            if other := _claimant(frame, self._hardware, self._address, probes_count=False):
                return other
            if prober := _claimant(frame, self._hardware, self._address, probes_count=True):
                self.probers.add(prober)
            late_frames += time.monotonic() >= deadline_s
        return b""


def _claimant(frame: bytes, hardware: bytes, address: bytes, *, probes_count: bool) -> bytes:
    """Return the MAC address of another interface that claims the address in this frame; empty if none does."""
    if len(frame) < 14 + _ARP.size:
        return b""
    kind, protocol, *_, operation, sender_hardware, sender, _, target = _ARP.unpack_from(frame, 14)
    if (kind, protocol) != (1, 0x0800) or sender_hardware == hardware:
        return b""
    probing = probes_count and operation == _REQUEST and sender == _UNSPECIFIED and target == address
    return bytes(sender_hardware) if sender == address or probing else b""


def announce(interface: str, hardware: bytes, address: ipaddress.IPv4Address) -> None:
    """Send a gratuitous ARP as both request and reply, since some neighbours accept only one form. Raises OSError."""
    raise_if_aborted()
    wire = packet_socket()
    try:
        wire.bind((interface, 0))
        wire.send(_frame(_REQUEST, hardware, address.packed, bytes(6), address.packed))
        wire.send(_frame(_REPLY, hardware, address.packed, BROADCAST, address.packed))
    finally:
        close_in_background(wire)


def request(interface: str, hardware: bytes, source: ipaddress.IPv4Address, target: ipaddress.IPv4Address) -> None:
    """Send an ordinary ARP request. The kernel processes the reply. Raises OSError."""
    raise_if_aborted()
    wire = packet_socket()
    try:
        wire.bind((interface, 0))
        wire.send(_frame(_REQUEST, hardware, source.packed, bytes(6), target.packed), socket.MSG_DONTWAIT)
    finally:
        close_in_background(wire)


def packet_socket() -> socket.socket:
    """Open a packet socket that receives nothing until it is bound. Binding one that already receives takes
    milliseconds, like closing it.
    """
    return socket.socket(socket.AF_PACKET, socket.SOCK_RAW | socket.SOCK_CLOEXEC, 0)


def close_in_background(wire: socket.socket) -> None:
    """Close a packet socket in a thread. The kernel takes 5 to 15 ms to synchronise all CPUs, which would delay a
    failover.
    """
    threading.Thread(target=os.close, args=(wire.detach(),), name="closer", daemon=True).start()
