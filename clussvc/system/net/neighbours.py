"""Neighbour (ARP) table: looks up the MAC address of an IPv4 address, and waits until it may have changed."""

from __future__ import annotations

import contextlib
import ipaddress
import select
import socket
import time
from pathlib import Path
from typing import Final

from clussvc.system.net import netlink

ARP_TABLE: Final = Path("/proc/net/arp")
_RTMGRP_NEIGH: Final = 0x4
_NDA_DST: Final = 1


class Neighbour:
    """Watches the neighbour entry of one address. Not thread-safe."""

    def __init__(self, address: str) -> None:
        self.address = address
        self._mention: bytes | None = None
        with contextlib.suppress(ValueError):
            self._mention = netlink.attribute(_NDA_DST, ipaddress.IPv4Address(address).packed)
        self._news = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_CLOEXEC, netlink.ROUTE)
        self._news.bind((0, _RTMGRP_NEIGH))

    @property
    def is_tracked(self) -> bool:
        """False if the address is not IPv4; there is then neither a MAC address nor any notification."""
        return self._mention is not None

    def mac_address(self) -> str:
        """Return the MAC address; empty if the table has no entry."""
        lines = (line.split() for line in ARP_TABLE.read_text().splitlines())
        return next((fields[3] for fields in lines if fields and fields[0] == self.address), "")

    def wait(self, limit_s: float, *, or_readable: int) -> None:
        """Wait for a kernel notification about the address, for the descriptor to become readable, or for the
        timeout.
        """
        until_s = time.monotonic() + limit_s
        poll = select.poll()
        poll.register(self._news, select.POLLIN)
        poll.register(or_readable, select.POLLIN)
        while (left_s := until_s - time.monotonic()) > 0:
            if [ready for ready, _ in poll.poll(left_s * 1000)] != [self._news.fileno()]:
                return
            try:
                news = self._news.recv(netlink.RECEIVE_BYTES)
                if self._mention and self._mention in news:
                    return
            except OSError:  # The buffer has overflowed, so any notification may have been lost.
                return

    def close(self) -> None:
        """Close the notification socket."""
        self._news.close()
