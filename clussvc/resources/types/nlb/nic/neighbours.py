"""Provokes ARP replies from the IPv4 neighbours of an interface, as proof that the interface receives."""

from __future__ import annotations

import contextlib
import sys
from ipaddress import IPv4Address
from pathlib import Path
from typing import Final

from clussvc.system.net.solicit import solicit

NEIGHBOURS_MAX: Final = 8
_COMPLETE: Final = 0x2


def solicit_neighbours(interface: str) -> None:
    """Send an ARP request to the interface's gateways, and to some machines that have answered before."""
    gateways = (int(row[2], 16) for row in _table("route") if row[0] == interface)
    addresses = [str(IPv4Address(gateway.to_bytes(4, sys.byteorder))) for gateway in gateways if gateway]
    addresses += [row[0] for row in _table("arp") if row[-1] == interface and int(row[2], 16) & _COMPLETE]
    for address in list(dict.fromkeys(addresses))[:NEIGHBOURS_MAX]:
        with contextlib.suppress(OSError):
            solicit(address)


def _table(name: str) -> list[list[str]]:
    try:
        lines = Path("/proc/self/net", name).read_text().splitlines()
    except OSError:
        return []
    return [line.split() for line in lines[1:]]
