"""Makes an adapter of this machine that of a host: virtual addresses, hardware filter, groups.

What is made here goes away by itself when the process that made it ends: memberships in the hardware filter and in
groups belong to its sockets, and virtual addresses have a short lifetime that it extends again and again. Then the
machine does not answer for the cluster any more, which is the direction in which a load balancer has to fail: a virtual
address is on no adapter that hears, and frames for the cluster's link address are for nobody.

* Virtual addresses are put on the *loopback* interface, with the scope *host*, so that no connection begins from one
  by itself. :mod:`clussvc.nlb.card.settings` keeps the kernel from telling anybody that they are here; who asks is
  answered by :mod:`clussvc.nlb.card.answering`.
* The adapter's hardware filter is told to let the cluster's link address in.
"""

from __future__ import annotations

import contextlib
import socket
import struct
from collections.abc import Iterable, Sequence
from ipaddress import IPv4Address, IPv6Address
from typing import Final

from clussvc.linux import rtnetlink
from clussvc.linux.cards import place_for
from clussvc.linux.rtnetlink import Link
from clussvc.model.errors import ClusterError
from clussvc.nlb.mac import Address, OperationMode
from clussvc.nlb.neighbour import solicited_node_group, solicited_node_mac

LIFETIME_S: Final = 3
"""How long the kernel keeps a virtual address of a process that runs no more; whole seconds are what it counts in."""
EXTENSION_INTERVAL_S: Final = 0.5

_MACVLAN_MODE: Final = 1
_PASSTHRU: Final = struct.pack("=I", 8)
"""Attribute of a macvlan interface in <linux/if_link.h>, and the mode in which it gets everything."""

_SOL_PACKET: Final = 263
_PACKET_ADD_MEMBERSHIP: Final = 1
_MR_MULTICAST, _MR_UNICAST = 0, 3
_MEMBERSHIP: Final = struct.Struct("=iHH8s")


def find_link(name: str, address: Address, mode: OperationMode | None = None) -> Link:
    """The adapter of that name, or the one with an address in the subnet of the cluster; the narrowest subnet wins, and
    of several in one subnet one that works. ``mode``: that in which clients are to be heard there, if they are.

    Raises ClusterError: ``no-interface``, ``link-unfit``, ``link-down``.
    """
    links = rtnetlink.links()
    if name:
        link = next((link for link in links if link.name == name), None)
        if link is None:
            names = ", ".join(link.name for link in links)
            raise ClusterError("no-interface", f"this node has no network interface {name!r}; it has: {names}")
    else:
        place = place_for(address, links, rtnetlink.addresses()) if isinstance(address, IPv4Address) else None
        link = place.link if place is not None else None
        if link is None:
            raise ClusterError(
                "no-interface",
                f"no network interface of this node has an address in the subnet of {address}:"
                " name the interface in the property Interface, or give the node an address there",
            )
    if not link.speaks_arp:
        raise ClusterError(
            "link-unfit", f"{link.name} is no Ethernet adapter, which load balancing needs; name another"
        )
    if mode is OperationMode.UNICAST and (kind := _keeps_to_itself(link)):
        raise ClusterError(
            "link-unfit",
            f"{link.name} is a {kind} interface, which hears only what is sent to its own link address; in the mode"
            " unicast no client would be heard: set OperationMode=multicast or igmp, or name the interface below it",
        )
    if not link.works:
        raise ClusterError("link-down", f"the network interface {link.name} is down", retryable=True)
    return link


def _keeps_to_itself(link: Link) -> str:
    """The kind of an interface that shares another one and is handed unicast frames by their link address (macvlan) or
    their IP address (ipvlan); empty for others, and for a macvlan that has the other one for itself."""
    kind, data = rtnetlink.kind_of_link(link.index)
    if kind == "macvlan" and data.get(_MACVLAN_MODE, b"")[:4] == _PASSTHRU:
        return ""
    return kind if kind in ("macvlan", "ipvlan") else ""


def loopback_index() -> int:
    """The number of the loopback interface."""
    return next(link.index for link in rtnetlink.links() if link.flags & rtnetlink.IFF_LOOPBACK)


def hold_addresses(vips: Sequence[Address]) -> None:
    """Have, or go on having, the virtual addresses for LIFETIME_S. Raises OSError."""
    index = loopback_index()
    for vip in vips:
        rtnetlink.hold_address(index, vip, lifetime_s=LIFETIME_S)


def drop_addresses(vips: Iterable[Address]) -> None:
    """Have them no more. Raises OSError."""
    index = loopback_index()
    for vip in vips:
        rtnetlink.drop_address(index, vip)


class Memberships:
    """Lets the cluster's link address, and questions of IPv6 neighbours, through the filter of the adapter."""

    def __init__(self, link: Link, mac: bytes, vips: Iterable[Address]) -> None:
        """Raises OSError."""
        # A socket for no protocol receives nothing; it only holds the memberships.
        self._socket = socket.socket(socket.AF_PACKET, socket.SOCK_RAW | socket.SOCK_CLOEXEC, 0)
        try:
            self._join(link, mac)
            for vip in vips:
                if isinstance(vip, IPv6Address):
                    self._join(link, solicited_node_mac(vip))
        except BaseException:
            self._socket.close()
            raise

    def _join(self, link: Link, mac: bytes) -> None:
        kind = _MR_MULTICAST if mac[0] & 1 else _MR_UNICAST
        self._socket.setsockopt(_SOL_PACKET, _PACKET_ADD_MEMBERSHIP, _MEMBERSHIP.pack(link.index, kind, len(mac), mac))

    def close(self) -> None:
        """Leave; the kernel takes the addresses out of the filter."""
        self._socket.close()


class Group:
    """Membership in the IPv4 group of a cluster in the mode igmp; the kernel reports it, and answers queries."""

    def __init__(self, link: Link, group: IPv4Address) -> None:
        """Raises OSError."""
        self._socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM | socket.SOCK_CLOEXEC)
        try:
            request = struct.pack("=4s4si", group.packed, bytes(4), link.index)
            self._socket.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, request)
        except BaseException:
            self._socket.close()
            raise

    def close(self) -> None:
        """Leave the group; the kernel tells routers and switches."""
        self._socket.close()


class NeighbourGroups:
    """Membership in the groups by which neighbours ask for IPv6 addresses. The kernel reports it, so that switches that
    listen (MLD snooping) send the questions here; for addresses of the adapter itself it does so unasked."""

    def __init__(self, link: Link, vips: Iterable[Address]) -> None:
        self._socket: socket.socket | None = None
        for group in {solicited_node_group(vip) for vip in vips if isinstance(vip, IPv6Address)}:
            # Without IPv6 on the adapter there are no groups; nothing could be sent to its host either.
            with contextlib.suppress(OSError):
                if self._socket is None:
                    self._socket = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM | socket.SOCK_CLOEXEC)
                request = struct.pack("=16sI", group.packed, link.index)
                self._socket.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_JOIN_GROUP, request)

    def close(self) -> None:
        """Leave the groups."""
        if self._socket is not None:
            self._socket.close()
