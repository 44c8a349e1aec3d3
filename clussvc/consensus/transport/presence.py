"""Presence probes: how a starting service finds another machine that already runs as its node.

A cloned machine usually has the original's IP address, and its first packet to a peer would redirect that peer's ARP
entry. Probes and answers are therefore Ethernet broadcasts without IP. Every node on the segment sees the answers.
"""

from __future__ import annotations

import contextlib
import hmac
import ipaddress
import secrets
import select
import socket
import struct
import threading
import time
from collections.abc import Callable, Sequence
from typing import Final

from clussvc.system.net import arp, rtnetlink

ETHER_TYPE: Final = 0x88B5
"""Reserved by IEEE 802 for local use."""
BROADCAST: Final = b"\xff" * 6
PROBE: Final = b"CLP?"
ANSWER: Final = b"CLP!"
MESSAGE: Final = struct.Struct("<4sH16s6s")
"""The kind, the node, and the nonce and MAC address of the prober. An HMAC follows."""
TAG_BYTES: Final = 16

PROBE_INTERVAL_S: Final = 0.2
IDLE_S: Final = 5.0
REMEMBER_S: Final = 30.0
"""How long a clone is reported after its last probe. systemd starts its service again within that time."""


class PresenceProber:
    """Probes until this node has been a member, and answers probes from then on. Does nothing without CAP_NET_RAW."""

    def __init__(
        self, node: int, addresses: Sequence[str], *, key: Callable[[], bytes], on_original: Callable[[str], None]
    ) -> None:
        """``on_original`` is called in the prober's thread, with the MAC address of a machine that has answered."""
        self._node, self._key, self._on_original = node, key, on_original
        self._addresses = {ipaddress.ip_address(address.partition("%")[0]) for address in addresses}
        self._nonce = secrets.token_bytes(16)
        self._clones: dict[int, tuple[str, float]] = {}
        self._stopped = False
        self.admitted = False

    def start(self) -> bool:
        """Start the thread. Return whether there is an interface to probe on."""
        try:
            can_probe = bool(self._interfaces())
            wire = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(ETHER_TYPE))
        except OSError:
            return False
        wire.setblocking(False)
        threading.Thread(target=self._run, args=(wire,), name="presence", daemon=True).start()
        return can_probe

    def stop(self) -> None:
        """Neither probe nor answer any more."""
        self._stopped = True

    def clones(self) -> dict[int, str]:
        """Return the nodes of which a clone has recently tried to start, each with the clone's MAC address."""
        now_s = time.monotonic()
        return {node: mac for node, (mac, seen_s) in self._clones.items() if now_s - seen_s < REMEMBER_S}

    def _interfaces(self) -> list[tuple[rtnetlink.Link, ipaddress.IPv4Address | ipaddress.IPv6Address]]:
        links = {link.index: link for link in rtnetlink.links() if len(link.hardware) == 6 and any(link.hardware)}
        own = (each for each in rtnetlink.own_addresses() if each.address in self._addresses)
        return [(links[each.index], each.address) for each in own if each.index in links]

    def _run(self, wire: socket.socket) -> None:
        poller, next_s = select.poll(), 0.0
        poller.register(wire, select.POLLIN)
        with wire:
            while not self._stopped:
                with contextlib.suppress(OSError):
                    busy = not self.admitted or self._node in self.clones()
                    if busy and time.monotonic() >= next_s:
                        next_s = time.monotonic() + PROBE_INTERVAL_S
                        self._broadcast(wire)
                    if poller.poll(1000 * (PROBE_INTERVAL_S if busy else IDLE_S)) and not self._stopped:
                        data, (*_, sender) = wire.recvfrom(MESSAGE.size + TAG_BYTES)
                        self._receive(wire, data, sender)

    def _broadcast(self, wire: socket.socket) -> None:
        """Probe, or as the original, undo what the clone's kernel does to the ARP entries of the peers."""
        for link, address in self._interfaces():
            if not self.admitted:
                self._send(wire, link, MESSAGE.pack(PROBE, self._node, self._nonce, link.hardware))
            elif isinstance(address, ipaddress.IPv4Address) and link.works:
                arp.announce(link.name, link.hardware, address)

    def _signed(self, message: bytes) -> bytes:
        return message + hmac.digest(self._key(), message, "sha256")[:TAG_BYTES]

    def _send(self, wire: socket.socket, link: rtnetlink.Link, message: bytes) -> None:
        with contextlib.suppress(OSError):
            wire.sendto(self._signed(message), (link.name, ETHER_TYPE, 0, 0, BROADCAST))

    def _receive(self, wire: socket.socket, data: bytes, sender: bytes) -> None:
        if not hmac.compare_digest(data, self._signed(data[: MESSAGE.size])):
            return
        kind, node, nonce, prober = MESSAGE.unpack_from(data)
        if nonce == self._nonce:
            if kind == ANSWER and not self.admitted:
                self._on_original(sender.hex(":"))
            return
        answers = kind == PROBE and node == self._node and self.admitted
        if answers or kind == ANSWER:
            self._clones = {**self._clones, node: (prober.hex(":"), time.monotonic())}
        for link, _ in self._interfaces() if answers else ():
            self._send(wire, link, MESSAGE.pack(ANSWER, node, nonce, prober))
