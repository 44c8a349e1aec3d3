"""Expiring IP address: a floating address that disappears by itself when no process is left to remove it.

The address has a short lifetime in the kernel, which this process keeps extending. It therefore expires if a monitor is
killed together with its service, or if all processes are frozen while the kernel still answers for it.
"""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Iterable
from dataclasses import replace
from ipaddress import IPv4Address, IPv6Address, ip_address, ip_network
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.facts.resources.readiness import NoInterfaceInSubnet, NoSuchInterface, PrefixCoversNode
from clussvc.system.net import rtnetlink
from clussvc.system.net.interface_choice import InterfaceChoice, choose_interface
from clussvc.system.net.rtnetlink import Address, Link, Route
from clussvc.system.syscalls import boottime_s

LIFETIME_S: Final = 3
"""How long the kernel keeps the address after the last extension. It counts in whole seconds."""
EXTENSION_INTERVAL_S: Final = 0.5
"""Six extensions fit into a lifetime, so that a busy machine does not lose an address that it owns."""


class ExpiringAddress:
    """One address on one interface. ``add`` may be called once."""

    def __init__(self, address: Address, how: int = 0) -> None:
        """``how`` holds the address flags of :mod:`clussvc.system.net.rtnetlink`."""
        self.address = address
        self._how = how
        self._extended_s = 0.0
        self._lock = threading.Lock()
        self._removed = threading.Event()

    def add(self) -> None:
        """Add the address and keep extending its lifetime. Raises OSError."""
        rtnetlink.add_address(self.address, lifetime_s=LIFETIME_S, how=self._how)
        self._extended_s = boottime_s()
        threading.Thread(target=self._extend, name="extender", daemon=True).start()

    def restore(self) -> bool:
        """Add the address again after something else has removed it. Raises OSError.

        Returns False if ``remove`` was called, or if this process was stalled for so long that the address may have
        expired.
        """
        with self._lock:
            if self._removed.is_set() or boottime_s() - self._extended_s >= LIFETIME_S:
                return False
            with contextlib.suppress(FileExistsError):
                rtnetlink.add_address(self.address, lifetime_s=LIFETIME_S, how=self._how)
            return True

    def successor(self) -> ExpiringAddress:
        """Return an object that can add the same address again, for a caller that knows that it still owns it."""
        return ExpiringAddress(self.address, self._how)

    def remove(self) -> None:
        """Remove the address. Raises OSError, but stops extending it even then."""
        self._removed.set()
        with self._lock:
            rtnetlink.delete_address(self.address)

    @property
    def present(self) -> bool:
        """True if the interface has the address. Raises OSError."""
        return self.address in rtnetlink.addresses(self.address.address.version)

    def _extend(self) -> None:
        """Extend the lifetime until the address is removed, but never after it may have expired.

        A machine that was frozen must not restore an address that another one has by now.
        """
        while not self._removed.wait(EXTENSION_INTERVAL_S):
            with self._lock:
                now_s = boottime_s()
                if self._removed.is_set() or now_s - self._extended_s >= LIFETIME_S:
                    return
                # A removed address is left to ``restore``.
                with contextlib.suppress(OSError):
                    if self.present:
                        rtnetlink.extend_address(self.address, lifetime_s=LIFETIME_S, how=self._how)
                    self._extended_s = now_s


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
    known = rtnetlink.addresses(address.version)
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


def check_peers_stay_reachable(
    address: IPv4Address | IPv6Address, choice: InterfaceChoice, peers: Iterable[tuple[str, str]]
) -> None:
    """Raise ClusterError if the route that comes with the address would capture the traffic to another node.

    ``peers`` are pairs of a node's name and one of its addresses.
    """
    if choice.in_subnet:
        return
    subnet = ip_network((address, choice.prefix), strict=False)
    own = [ip_network((each.address, each.prefix), strict=False) for each in rtnetlink.addresses(address.version)]
    narrower = [each for each in own if each.prefixlen > subnet.prefixlen]
    for name, text in peers:
        try:
            peer = ip_address(text.partition("%")[0])
        except ValueError:
            continue
        if peer in subnet and not any(peer in each for each in narrower):
            problem = PrefixCoversNode(
                address=str(address),
                prefix=choice.prefix,
                interface=choice.link.name,
                peer=name,
                peer_address=str(peer),
                subnet=str(subnet),
            )
            raise ClusterError("prefix-covers-node", problem)
