"""The choice of an interface for an address when several fit."""

from __future__ import annotations

import ipaddress

import pytest

from clussvc.system.net.interface_choice import choose_interface
from clussvc.system.net.rtnetlink import IFF_LOWER_UP, IFF_RUNNING, IFF_UP, Address, Link

VIP = ipaddress.IPv4Address("10.77.5.200")


def machine(*cards: str) -> tuple[list[Link], list[Address]]:
    """Return interfaces eth1, eth2, ... with these addresses. A word after an address means that the cable is
    unplugged.
    """
    links, addresses = [], []
    for index, card in enumerate(cards, start=1):
        network, *out = card.split()
        flags = IFF_UP if out else IFF_UP | IFF_RUNNING | IFF_LOWER_UP
        links.append(Link(index=index, name=f"eth{index}", flags=flags, hardware=bytes((2, 0, 0, 0, 0, index))))
        own = ipaddress.IPv4Interface(network)
        addresses.append(Address(index=index, address=own.ip, prefix=own.network.prefixlen))
    return links, addresses


@pytest.mark.parametrize(
    ("cards", "routed", "expected"),
    [
        (("10.78.0.1/16", "10.77.0.1/16"), 0, ("eth2", 16)),
        (("10.0.0.1/8", "10.77.0.1/16"), 1, ("eth2", 16)),
        (("10.0.0.1/8", "10.77.0.1/16 out"), 1, ("eth2", 16)),
        (("10.77.0.1/16", "10.77.0.2/16"), 0, ("eth1", 16)),
        (("10.77.0.1/16", "10.77.0.2/16"), 2, ("eth2", 16)),
        (("10.77.0.1/16 out", "10.77.0.2/16"), 1, ("eth2", 16)),
        (("10.77.0.1/16 out", "10.77.0.2/16 out"), 2, ("eth2", 16)),
        (("10.78.0.1/16", "10.77.5.200/32"), 0, None),
    ],
    ids=[
        "the only one in the subnet",
        "the narrowest subnet",
        "never another segment, though the cable is out",
        "the first of two on one segment",
        "the one through which the machine reaches the segment",
        "the one that works",
        "none works",
        "a subnet of one address has no room",
    ],
)
def test_the_interface_and_prefix_for_an_address(
    cards: tuple[str, ...], routed: int, expected: tuple[str, int] | None
) -> None:
    links, addresses = machine(*cards)

    place = choose_interface(VIP, links, addresses, routed=routed)

    assert expected == (place and (place.link.name, place.prefix))
