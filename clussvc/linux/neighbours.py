"""Which network card has an IPv4 address, as far as this machine knows, and a way to sleep until that may change."""

from __future__ import annotations

import contextlib
import ipaddress
import select
import socket
import time
from pathlib import Path
from typing import Final

from clussvc.linux import netlink

ARP_TABLE: Final = Path("/proc/net/arp")
_RTMGRP_NEIGH: Final = 0x4
_NDA_DST: Final = 1


class Neighbour:
    """One address. For one thread."""

    def __init__(self, address: str) -> None:
        self._address = address
        self._mention: bytes | None = None
        with contextlib.suppress(ValueError):
            self._mention = netlink.attribute(_NDA_DST, ipaddress.IPv4Address(address).packed)
        self._news = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_CLOEXEC, netlink.ROUTE)
        self._news.bind((0, _RTMGRP_NEIGH))

    @property
    def is_followed(self) -> bool:
        """False for what is no IPv4 address: then there is neither a card nor news."""
        return self._mention is not None

    def card(self) -> str:
        """Its link address; empty if the table has no entry."""
        lines = (line.split() for line in ARP_TABLE.read_text().splitlines())
        return next((words[3] for words in lines if words and words[0] == self._address), "")

    def wait(self, limit_s: float, *, or_readable: int) -> None:
        """Until the kernel has news of the address, or the descriptor can be read; at most so long."""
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
            except OSError:  # There was more than the kernel keeps, so anything may have been among it.
                return

    def close(self) -> None:
        """Listen no more."""
        self._news.close()
