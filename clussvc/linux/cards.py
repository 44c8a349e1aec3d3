"""Which network card of this machine an address belongs on: plain values in, a choice out."""

from __future__ import annotations

import ipaddress
from collections.abc import Iterable
from dataclasses import dataclass

from clussvc.linux.rtnetlink import Address, Link


@dataclass(frozen=True, slots=True, kw_only=True)
class Place:
    """A card on whose subnet an address lies."""

    link: Link
    prefix: int
    """That of the subnet, as the card itself has it."""
    in_subnet: bool = True
    """False: the card has no address in that subnet, and was chosen all the same."""


def place_for(
    address: ipaddress.IPv4Address | ipaddress.IPv6Address,
    links: Iterable[Link],
    addresses: Iterable[Address],
    *,
    routed: int = 0,
) -> Place | None:
    """The card whose own subnet holds the address; None: there is none.

    The narrowest subnet wins, since it is the most exact word about where the address lies. Several cards in one subnet
    are on one segment: one that works is better than one that does not, and then the one through which the machine
    reaches that subnet (``routed``, its number). What it answers to clients leaves there, and where packets are checked
    for the way by which they came (``rp_filter``), those of clients that come by another card are dropped.
    """
    cards = {link.index: link for link in links}
    found = [
        Place(link=cards[known.index], prefix=known.prefix)
        for known in addresses
        if known.index in cards
        and known.prefix < known.address.max_prefixlen
        and address in ipaddress.ip_network((known.address, known.prefix), strict=False)
    ]
    return max(
        found,
        key=lambda place: (place.prefix, place.link.works, place.link.index == routed, -place.link.index),
        default=None,
    )
