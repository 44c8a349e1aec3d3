"""An address of this machine that goes away by itself when nobody is left who could remove it.

It has a short lifetime in the kernel, which this process extends again and again: a monitor that was killed together
with its service, or a machine whose processes are frozen while its kernel still answers for the address, loses it.
"""

from __future__ import annotations

import contextlib
import threading
import time
from collections.abc import Iterable
from ipaddress import IPv4Address, IPv6Address, ip_address, ip_network
from typing import Final

from clussvc.linux import rtnetlink
from clussvc.linux.cards import Place, place_for
from clussvc.linux.rtnetlink import Address
from clussvc.model.errors import ClusterError

LIFETIME_S: Final = 3
"""How long the kernel keeps the address of a process that runs no more; whole seconds are what it counts in."""
EXTENSION_INTERVAL_S: Final = 0.5
"""Six extensions fit into a lifetime, so that a busy machine does not lose an address that it may have."""


class KeptAddress:
    """One address on one interface; ``add`` may be called once."""

    def __init__(self, address: Address, how: int = 0) -> None:
        """``how`` it is added; see :mod:`clussvc.linux.rtnetlink`."""
        self.address = address
        self._how = how
        self._extended_s = 0.0
        self._lock = threading.Lock()
        self._over = threading.Event()

    def add(self) -> None:
        """Add it, and extend its lifetime from now on. Raises OSError."""
        rtnetlink.add_address(self.address, lifetime_s=LIFETIME_S, how=self._how)
        self._extended_s = time.clock_gettime(time.CLOCK_BOOTTIME)
        threading.Thread(target=self._extend, name="extender", daemon=True).start()

    def restore(self) -> bool:
        """Add the address again after something else has removed it. Raises OSError.

        Returns False if it was given up, or if this process was stalled for so long that it may have expired.
        """
        with self._lock:
            if self._over.is_set() or time.clock_gettime(time.CLOCK_BOOTTIME) - self._extended_s >= LIFETIME_S:
                return False
            how = self._how
            if self.address.address.version == 6:
                # The kernel's duplicate detection could make it unusable for a second; the caller has probed.
                how = how & ~rtnetlink.OPTIMISTIC | rtnetlink.NO_DUPLICATE_CHECK
            with contextlib.suppress(FileExistsError):
                rtnetlink.add_address(self.address, lifetime_s=LIFETIME_S, how=how)
            return True

    def remove(self) -> None:
        """Take it away. Raises OSError; even then it is extended no more."""
        self._over.set()
        with self._lock:
            rtnetlink.delete_address(self.address)

    @property
    def present(self) -> bool:
        """Whether the interface has it. Raises OSError."""
        return self.address in rtnetlink.addresses(self.address.address.version)

    def _extend(self) -> None:
        """Until the address is taken away, and never after it may have run out.

        A machine that was frozen must not bring an address back that another one has by now.
        """
        while not self._over.wait(EXTENSION_INTERVAL_S):
            with self._lock:
                now_s = time.clock_gettime(time.CLOCK_BOOTTIME)
                if self._over.is_set() or now_s - self._extended_s >= LIFETIME_S:
                    return
                # A removed address is left to ``restore``.
                with contextlib.suppress(OSError):
                    if self.present:
                        rtnetlink.extend_address(self.address, lifetime_s=LIFETIME_S, how=self._how)
                    self._extended_s = now_s


def find_place(address: IPv4Address | IPv6Address, interface: str, typed: int) -> Place:
    """The interface that is named, or the one whose subnet holds the address; and the prefix that it gets there.

    Raises ClusterError: ``no-interface``, ``link-down``.
    """
    links = rtnetlink.links()
    named = [link for link in links if link.name == interface]
    if interface and not named:
        names = ", ".join(link.name for link in links)
        raise ClusterError("no-interface", f"this node has no network interface {interface!r}; it has: {names}")
    route = rtnetlink.route_to(address)
    known = rtnetlink.addresses(address.version)
    place = place_for(address, named or links, known, routed=route.index if route else 0)
    if place is None and not named:
        raise ClusterError(
            "no-interface",
            f"no network interface of this node has an address in the subnet of {address}:"
            " give the node an address there, or run the group on nodes that have one. Name the interface in the"
            " property Network only if that subnet is on its segment and no node lives in it",
        )
    if place is None:
        place = Place(link=named[0], prefix=typed, in_subnet=False)
    if not place.link.works:
        raise ClusterError("link-down", f"the network interface {place.link.name} is down", retryable=True)
    return place


def check_peers_stay_reachable(
    address: IPv4Address | IPv6Address, place: Place, peers: Iterable[tuple[str, str]]
) -> None:
    """Raise ClusterError if the route that comes with the address would capture the traffic to another node.

    ``peers`` are pairs of a node's name and one of its addresses.
    """
    if place.in_subnet:
        return
    subnet = ip_network((address, place.prefix), strict=False)
    own = [ip_network((each.address, each.prefix), strict=False) for each in rtnetlink.addresses(address.version)]
    narrower = [each for each in own if each.prefixlen > subnet.prefixlen]
    for name, text in peers:
        try:
            peer = ip_address(text.partition("%")[0])
        except ValueError:
            continue
        if peer in subnet and not any(peer in each for each in narrower):
            raise ClusterError(
                "prefix-covers-node",
                f"{address}/{place.prefix} on {place.link.name} would cut this node off from {name} ({peer}), because"
                f" this node is not in the subnet {subnet}. Run the group on nodes in that subnet, or choose an address"
                " in a subnet that no node lives in",
            )
