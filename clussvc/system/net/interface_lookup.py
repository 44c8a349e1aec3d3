"""Finds the interface and the prefix length for a floating address, from the kernel's links, addresses and routes."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from ipaddress import IPv4Address, IPv6Address, ip_address, ip_network

from clussvc.model.errors import ClusterError
from clussvc.model.facts.resources.readiness import NoInterfaceInSubnet, NoSuchInterface, PrefixCoversNode
from clussvc.system.net import rtnetlink
from clussvc.system.net.interface_choice import InterfaceChoice, choose_interface
from clussvc.system.net.rtnetlink import Link, Route


def find_interface(address: IPv4Address | IPv6Address, interface: str, typed: int) -> InterfaceChoice:
    """Choose the named interface, or the one whose subnet contains the address, and the prefix length to use there.

    A host prefix (/32 or /128) is kept as it is, and needs no subnet: see :func:`_place_host_prefix`.

    Raises ClusterError: ``no-interface``, ``link-down``.
    """
    links = rtnetlink.links()
    named = [link for link in links if link.name == interface]
    if interface and not named:
        names = tuple(link.name for link in links)
        raise ClusterError("no-interface", NoSuchInterface(interface=interface, existing=names))
    route = rtnetlink.route_to(address)
    known = rtnetlink.subnets(address.version)
    choice = choose_interface(address, named or links, known, routed=route.index if route else 0)
    if typed == address.max_prefixlen:
        choice = replace(choice, prefix=typed) if choice else _place_host_prefix(typed, named, links, route)
    if choice is None and not named:
        raise ClusterError("no-interface", NoInterfaceInSubnet(address=str(address), host_prefix=address.max_prefixlen))
    if choice is None:
        choice = InterfaceChoice(link=named[0], prefix=typed, in_subnet=False)
    if not choice.link.works:
        raise ClusterError("link-down", f"the network interface {choice.link.name} is down", retryable=True)
    return choice


def _place_host_prefix(prefix: int, named: list[Link], links: list[Link], route: Route | None) -> InterfaceChoice:
    """Choose the interface for a host prefix outside the node's subnets.

    Naming an interface states that the address is on its segment. Otherwise the address goes to the interface through
    which it is routed, so that the loss of that link is noticed, or to the loopback interface if there is no route.
    """
    if named:
        return InterfaceChoice(link=named[0], prefix=prefix, in_subnet=False)
    loopback = next(link for link in links if link.flags & rtnetlink.IFF_LOOPBACK)
    link = next((link for link in links if route is not None and link.index == route.index), loopback)
    return InterfaceChoice(
        link=link, prefix=prefix, in_subnet=False, on_segment=route is not None and route.gateway is None
    )


def _has_narrower_subnet(peer: IPv4Address | IPv6Address, prefix: int) -> bool:
    narrower = (own for own in rtnetlink.addresses(peer.version) if own.prefix > prefix)
    return any(peer in ip_network((own.address, own.prefix), strict=False) for own in narrower)


def check_peers_stay_reachable(
    address: IPv4Address | IPv6Address, choice: InterfaceChoice, peers: Iterable[tuple[str, str]]
) -> None:
    """Raise ClusterError if the route that comes with the address would capture the traffic to another node.

    ``peers`` are pairs of a node's name and one of its addresses.
    """
    if choice.in_subnet:
        return
    subnet = ip_network((address, choice.prefix), strict=False)
    for name, text in peers:
        try:
            peer = ip_address(text.partition("%")[0])
        except ValueError:
            continue
        if peer in subnet and not _has_narrower_subnet(peer, choice.prefix):
            problem = PrefixCoversNode(
                address=str(address),
                prefix=choice.prefix,
                interface=choice.link.name,
                peer=name,
                peer_address=str(peer),
                subnet=str(subnet),
            )
            raise ClusterError("prefix-covers-node", problem)
