"""The bonds and bridges below an address, and how long each may pass no traffic after a link has failed."""

from __future__ import annotations

import ipaddress
import sys
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import asdict, dataclass
from typing import Any, Final

from clussvc.model.errors import error_text
from clussvc.system.net import rtnetlink

_STACKED_KINDS: Final = ("vlan", "macvlan", "macvtap", "ipvlan")
_BOND_MODE, _BOND_MIIMON, _BOND_UPDELAY, _BOND_DOWNDELAY = 1, 3, 4, 5
_BOND_ARP_INTERVAL, _BOND_LACP_RATE, _BOND_MISSED_MAX = 7, 21, 30
_MODE_BROADCAST, _MODE_LACP = 3, 4
_BRIDGE_FORWARD_DELAY, _BRIDGE_MAX_AGE, _BRIDGE_STP_STATE = 1, 3, 5
_BRIDGE_TICK_MS: Final = 10
_MISSED_MAX_DEFAULT: Final = 2
"""Older kernels have no ``arp_missed_max``."""


@dataclass(frozen=True, slots=True, kw_only=True)
class LinkTimer:
    """A mechanism with which a bond or bridge recovers from a failure."""

    link: str
    mechanism: str
    """One of miimon, arp, unmonitored, lacp-fast, lacp-slow and stp."""
    settings: str
    gap_ms: int | None
    """The longest time without traffic; None if there is no limit."""


def link_timer_facts(addresses: Iterable[str]) -> dict[str, Any]:
    """Return the timers below each of this node's addresses, or why they cannot be read."""
    try:
        return {"link_timers": [[asdict(timer) for timer in timers_below(address)] for address in addresses]}
    except (OSError, ValueError) as error:
        return {"link_timers_error": error_text(error)}


def timers_below(address: str) -> list[LinkTimer]:
    """Return the timers of the interface with this address, and of all interfaces below it. Raises OSError."""
    wanted = ipaddress.ip_address(address.partition("%")[0])
    unvisited = {link.index: link for link in rtnetlink.links()}
    pending = [own.index for own in rtnetlink.addresses(wanted.version) if own.address == wanted]
    timers: list[LinkTimer] = []
    while pending:
        link = unvisited.pop(pending.pop(), None)
        if link is None:
            continue
        kind, attributes = rtnetlink.kind_of_link(link.index)
        options = {key: int.from_bytes(value, sys.byteorder) for key, value in attributes.items()}
        if kind == "bond":
            timers += _bond_timers(link.name, options)
        elif kind == "bridge" and options.get(_BRIDGE_STP_STATE):
            timers.append(_spanning_tree_timer(link.name, options))
        elif kind in _STACKED_KINDS:
            pending.append(link.parent)
        pending += [port.index for port in unvisited.values() if port.master == link.index]
    return timers


def _bond_timers(name: str, options: Mapping[int, int]) -> Iterator[LinkTimer]:
    if options[_BOND_MODE] == _MODE_BROADCAST:
        return
    if miimon_ms := options[_BOND_MIIMON]:
        # updelay adds no gap: a bond without another working port ignores it.
        settings = f"miimon={miimon_ms}, downdelay={options[_BOND_DOWNDELAY]}, updelay={options[_BOND_UPDELAY]}"
        yield LinkTimer(link=name, mechanism="miimon", settings=settings, gap_ms=miimon_ms + options[_BOND_DOWNDELAY])
    elif interval_ms := options[_BOND_ARP_INTERVAL]:
        missed = options.get(_BOND_MISSED_MAX, _MISSED_MAX_DEFAULT)
        settings = f"arp_interval={interval_ms}, arp_missed_max={missed}"
        yield LinkTimer(link=name, mechanism="arp", settings=settings, gap_ms=(missed + 1) * interval_ms)
    else:
        yield LinkTimer(link=name, mechanism="unmonitored", settings="miimon=0, arp_interval=0", gap_ms=None)
    if options[_BOND_MODE] == _MODE_LACP:
        rate, gap_ms = ("fast", 3_000) if options[_BOND_LACP_RATE] else ("slow", 90_000)
        yield LinkTimer(link=name, mechanism=f"lacp-{rate}", settings=f"lacp_rate={rate}", gap_ms=gap_ms)


def _spanning_tree_timer(name: str, options: Mapping[int, int]) -> LinkTimer:
    """Return the time in which old topology information expires, and a port then listens and learns."""
    delay_ms = options[_BRIDGE_FORWARD_DELAY] * _BRIDGE_TICK_MS
    age_ms = options[_BRIDGE_MAX_AGE] * _BRIDGE_TICK_MS
    settings = f"forward delay {delay_ms / 1000:g} s, maximum age {age_ms / 1000:g} s"
    return LinkTimer(link=name, mechanism="stp", settings=settings, gap_ms=age_ms + 2 * delay_ms)
