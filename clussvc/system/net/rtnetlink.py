"""Links, addresses and routes of this network namespace, through rtnetlink.

It covers only what is needed: listing links and addresses, adding and deleting an address, looking up a route in the
routing table, and change notifications.
"""

from __future__ import annotations

import errno
import functools
import ipaddress
import socket
import struct
import sys
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from clussvc.system.net import netlink
from clussvc.system.syscalls import attach_socket_filter

IFF_UP: Final = 0x1
IFF_LOOPBACK: Final = 0x8
IFF_RUNNING: Final = 0x40
IFF_NOARP: Final = 0x80
IFF_LOWER_UP: Final = 0x10000
RESTART_S: Final = 5.0
"""How long a link that was set down may take to work again before that counts as a fault."""

_RTM_NEWLINK, _RTM_GETLINK = 16, 18
_RTM_NEWADDR, _RTM_DELADDR, _RTM_GETADDR = 20, 21, 22
_RTM_GETROUTE, _RTN_LOCAL = 26, 2
_RTA_DST, _RTA_OIF, _RTA_GATEWAY, _RTA_PREFSRC = 1, 4, 5, 7
_IFLA_ADDRESS, _IFLA_IFNAME, _IFLA_LINKINFO = 1, 3, 18
_IFLA_LINK, _IFLA_MASTER, _IFLA_LINK_NETNSID = 5, 10, 37
_IFLA_INFO_KIND, _IFLA_INFO_DATA = 1, 2
_IFA_ADDRESS, _IFA_LOCAL, _IFA_BROADCAST, _IFA_CACHEINFO, _IFA_FLAGS = 1, 2, 4, 6, 8
_IFA_F_SECONDARY, _IFA_F_DADFAILED = 0x01, 0x08
"""For IPv6, the first flag marks temporary addresses."""
NO_DUPLICATE_CHECK: Final = 0x02
NO_ROUTE: Final = 0x200
"""Flags for adding an IPv6 address: skip duplicate address detection, and add no prefix route."""
_ADDRESSES_IN_ONE_BATCH: Final = 24
"""The first batch of a dump has almost 4 KiB, and an address takes at most about 130 bytes."""
_SCOPE_HOST = 254
_ALL_BUT_ADDITIONS: Final = (
    (0x28, 0, 0, 4),  # load the message type, as if in network byte order
    (0x15, 0, 1, socket.htons(_RTM_NEWADDR)),  # is it RTM_NEWADDR?
    (0x06, 0, 0, 0),  # then drop it
    (0x06, 0, 0, 0xFFFFFFFF),  # else accept the whole message
)
"""A classic BPF filter. Each instruction is opcode, jump if true, jump if false, operand."""
_NAME_MAX: Final = 15
_EXTENDED_MAX: Final = 8192
"""For how many addresses the encoding of an extension is cached."""
_GROUP_LINK, _GROUP_IPV4_ADDRESS, _GROUP_IPV6_ADDRESS = 0x1, 0x10, 0x100
_LINK: Final = struct.Struct("=BxHiII")
_ADDRESS: Final = struct.Struct("=BBBBi")
_PREFIX_AT: Final = 1
_FLAGS_AT: Final = 2
_ROUTE: Final = struct.Struct("=BBBBBBBBI")
_LIFETIMES: Final = struct.Struct("=IIII")
"""Preferred and valid lifetime in seconds, and two time stamps that only the kernel sets."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Link:
    """A network interface."""

    index: int
    name: str
    flags: int
    hardware: bytes
    """The hardware address, six bytes on Ethernet."""
    master: int = 0
    """The index of the bond or bridge that it is a port of, or 0."""
    parent: int = 0
    """The index of the interface in this namespace that it is built on, as a VLAN is, or 0."""

    @property
    def works(self) -> bool:
        """True if the link is administratively up and has a carrier, as far as the system can tell."""
        # After another link's change, the kernel takes up to a second to clear IFF_RUNNING.
        needed = IFF_UP | IFF_RUNNING | IFF_LOWER_UP
        return self.flags & needed == needed

    @property
    def may_be_restarting(self) -> bool:
        """True if the link was set down, or has its carrier and is about to work. A lost carrier is neither."""
        return not self.flags & IFF_UP or self.flags & (IFF_LOWER_UP | IFF_RUNNING) == IFF_LOWER_UP

    @property
    def uses_arp(self) -> bool:
        """True if neighbours on this link are resolved by ARP."""
        return not self.flags & (IFF_LOOPBACK | IFF_NOARP) and len(self.hardware) == 6


@dataclass(frozen=True, slots=True, kw_only=True)
class Address:
    """An address of an interface."""

    index: int
    address: ipaddress.IPv4Address | ipaddress.IPv6Address
    prefix: int


@dataclass(frozen=True, slots=True, kw_only=True)
class OwnAddress:
    """An IPv4 or IPv6 address of an interface, with its flags."""

    index: int
    address: ipaddress.IPv4Address | ipaddress.IPv6Address
    """A link-local address has no scope here; its interface is ``index``."""
    prefix: int
    duplicate: bool
    """Another host has this IPv6 address, so the kernel does not allow its use."""
    secondary: bool = False
    """The interface already had another IPv4 address in this subnet."""
    temporary: bool = False
    """A temporary IPv6 address that the kernel has generated and will soon drop."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Route:
    """The route to an address."""

    index: int
    """The outgoing interface."""
    local: bool
    """True if the address is one of this machine's own."""
    source: ipaddress.IPv4Address | ipaddress.IPv6Address | None
    """The default source address."""
    gateway: ipaddress.IPv4Address | ipaddress.IPv6Address | None = None
    """The next hop; None if the address is on the link."""


def links() -> list[Link]:
    """Return all interfaces. Raises OSError."""
    messages = netlink.dump(netlink.ROUTE, _RTM_GETLINK, _LINK.pack(socket.AF_UNSPEC, 0, 0, 0, 0))
    return [_parse_link(body) for kind, body in messages if kind == _RTM_NEWLINK]


def link_at(index: int) -> Link | None:
    """Return the interface with this index, or None if there is none. Raises OSError."""
    body = _query_link(index)
    return None if body is None else _parse_link(body)


def link_named(name: str) -> Link | None:
    """Return the interface with this name or alternative name, or None if there is none. Raises OSError."""
    encoded = name.encode()
    body = _query_link(0, netlink.attribute(_IFLA_IFNAME, encoded + b"\0")) if len(encoded) <= _NAME_MAX else None
    return None if body is None else _parse_link(body)


def _query_link(index: int, selector: bytes = b"") -> bytes | None:
    try:
        _, body = netlink.query(netlink.ROUTE, _RTM_GETLINK, _LINK.pack(socket.AF_UNSPEC, 0, index, 0, 0) + selector)
    except OSError as error:
        if error.errno == errno.ENODEV:
            return None
        raise
    return body


def _parse_link(body: bytes) -> Link:
    _, _, index, flags, _ = _LINK.unpack_from(body)
    attributes = netlink.attributes(body[_LINK.size :])
    name = attributes.get(_IFLA_IFNAME, b"").rstrip(b"\0").decode()
    master, parent = (int.from_bytes(attributes.get(key, b""), sys.byteorder) for key in (_IFLA_MASTER, _IFLA_LINK))
    parent = 0 if _IFLA_LINK_NETNSID in attributes else parent
    hardware = attributes.get(_IFLA_ADDRESS, b"")
    return Link(index=index, name=name, flags=flags, hardware=hardware, master=master, parent=parent)


def kind_of_link(index: int) -> tuple[str, dict[int, bytes]]:
    """Return the kind of a virtual interface, such as ``veth``, and its attributes; empty for a physical or missing
    one.

    Raises OSError.
    """
    body = _query_link(index)
    if body is None:
        return "", {}
    info = netlink.attributes(netlink.attributes(body[_LINK.size :]).get(_IFLA_LINKINFO, b""))
    kind = info.get(_IFLA_INFO_KIND, b"").rstrip(b"\0").decode(errors="replace")
    return kind, netlink.attributes(info.get(_IFLA_INFO_DATA, b""))


def addresses(version: int = 4) -> list[Address]:
    """Return the addresses of this IP version on all interfaces. Raises OSError."""
    family = socket.AF_INET if version == 4 else socket.AF_INET6
    return [_without_flags(own) for own in _addresses(family, lambda body: True)]


def subnets(version: int) -> list[Address]:
    """Return the addresses that stand for a subnet: no host prefixes, and no IPv4 secondaries. Raises OSError."""
    family, host_prefix, skipped_flags = (
        (socket.AF_INET, 32, _IFA_F_SECONDARY) if version == 4 else (socket.AF_INET6, 128, 0)
    )

    def is_subnet(body: bytes) -> bool:
        return body[_PREFIX_AT] < host_prefix and not body[_FLAGS_AT] & skipped_flags

    return [_without_flags(own) for own in _addresses(family, is_subnet)]


def own_addresses() -> list[OwnAddress]:
    """Return all IPv4 and IPv6 addresses. Raises OSError."""
    return _addresses(socket.AF_UNSPEC, lambda body: True)


def find_address(address: ipaddress.IPv4Address | ipaddress.IPv6Address) -> OwnAddress | None:
    """Return the first interface's entry for an address, or None if this machine does not have it. Raises OSError."""
    family, raw = socket.AF_INET if address.version == 4 else socket.AF_INET6, address.packed
    return next((own for own in _addresses(family, lambda body: raw in body) if own.address == address), None)


def _without_flags(own: OwnAddress) -> Address:
    return Address(index=own.index, address=own.address, prefix=own.prefix)


def _addresses(family: int, is_wanted: Callable[[bytes], bool]) -> list[OwnAddress]:
    """Return every address that exists throughout the call, and perhaps some that come or go meanwhile.

    The kernel resumes a dump by position. It unlinks an address before it counts the change, and newer kernels dump
    without a lock, so a later batch can skip an entry without the flag for that. A second dump fills such a gap.

    ``is_wanted`` selects messages before they are parsed, which takes most of the time.
    """
    request = _ADDRESS.pack(family, 0, 0, 0, 0)
    messages = netlink.dump(netlink.ROUTE, _RTM_GETADDR, request)
    if len(messages) > _ADDRESSES_IN_ONE_BATCH:
        messages += netlink.dump(netlink.ROUTE, _RTM_GETADDR, request)
    distinct = {}
    for kind, body in dict.fromkeys(messages):
        address = _parse_address(body) if kind == _RTM_NEWADDR and is_wanted(body) else None
        if address is not None:
            distinct[address.index, address.address, address.prefix] = address
    return list(distinct.values())


def _parse_address(body: bytes) -> OwnAddress | None:
    family, prefix, flags, _, index = _ADDRESS.unpack_from(body)
    if family not in (socket.AF_INET, socket.AF_INET6):
        return None
    attributes = netlink.attributes(body[_ADDRESS.size :])
    raw = attributes.get(_IFA_LOCAL) or attributes.get(_IFA_ADDRESS)
    if raw is None or len(raw) != (4 if family == socket.AF_INET else 16):
        return None
    return OwnAddress(
        index=index,
        address=ipaddress.ip_address(raw),
        prefix=prefix,
        duplicate=family == socket.AF_INET6 and bool(flags & _IFA_F_DADFAILED),
        secondary=family == socket.AF_INET and bool(flags & _IFA_F_SECONDARY),
        temporary=family == socket.AF_INET6 and bool(flags & _IFA_F_SECONDARY),
    )


def route_to(address: ipaddress.IPv4Address | ipaddress.IPv6Address) -> Route | None:
    """Return the route to an address, or None if it is unreachable. Raises OSError."""
    family = socket.AF_INET if address.version == 4 else socket.AF_INET6
    body = _ROUTE.pack(family, address.max_prefixlen, 0, 0, 0, 0, 0, 0, 0) + netlink.attribute(_RTA_DST, address.packed)
    try:
        _, answer = netlink.query(netlink.ROUTE, _RTM_GETROUTE, body)
    except OSError as error:
        if error.errno in (errno.ENETUNREACH, errno.EHOSTUNREACH, errno.EACCES, errno.EINVAL):
            return None
        raise
    _, _, _, _, _, _, _, kind, _ = _ROUTE.unpack_from(answer)
    attributes_by_type = netlink.attributes(answer[_ROUTE.size :])
    (index,) = struct.unpack("=I", attributes_by_type.get(_RTA_OIF, bytes(4)))
    source = ipaddress.ip_address(attributes_by_type[_RTA_PREFSRC]) if _RTA_PREFSRC in attributes_by_type else None
    gateway = ipaddress.ip_address(attributes_by_type[_RTA_GATEWAY]) if _RTA_GATEWAY in attributes_by_type else None
    return Route(index=index, local=kind == _RTN_LOCAL, source=source, gateway=gateway)


def any_reachable(addresses: list[str], known: list[Link]) -> bool:
    """Return whether one of these addresses is routed over a working link. An unknown route counts as working."""
    working = {link.index for link in known if link.works}
    try:
        routes = (route_to(ipaddress.ip_address(each.partition("%")[0])) for each in addresses)
        return any(route is not None and route.index in working for route in routes)
    except OSError, ValueError:
        return True


def add_address(address: Address, *, lifetime_s: int, how: int = 0) -> None:
    """Add an address that expires after ``lifetime_s`` unless :func:`extend_addresses` is called.

    Raises OSError, and FileExistsError if the interface already has the address.
    """
    body = _address_body(address, how) + _lifetimes_of(address, lifetime_s)
    netlink.change(netlink.ROUTE, _RTM_NEWADDR, netlink.CREATE | netlink.EXCL, body)


def extend_addresses(kernel: socket.socket, flags: Mapping[Address, int], lifetime_s: int) -> set[Address]:
    """Set the remaining lifetime of addresses, and return those that the kernel refused. Raises OSError.

    This re-creates an address that is gone. ``flags`` must be those with which each was added, and ``kernel`` comes
    from ``netlink.open_batches``.
    """
    bodies = [_extension_body(address, how, lifetime_s) for address, how in flags.items()]
    refused = netlink.change_all(kernel, _RTM_NEWADDR, netlink.REPLACE, bodies)
    return {address for position, address in enumerate(flags) if position in refused}


@functools.lru_cache(maxsize=_EXTENDED_MAX)
def _extension_body(address: Address, how: int, lifetime_s: int) -> bytes:
    return _address_body(address, how) + _lifetimes_of(address, lifetime_s)


def delete_address(address: Address) -> bool:
    """Delete an address. Returns False if the address or the interface does not exist. Raises OSError."""
    try:
        netlink.change(netlink.ROUTE, _RTM_DELADDR, 0, _address_body(address))
    except OSError as error:
        if error.errno in (errno.EADDRNOTAVAIL, errno.ENODEV):
            return False
        raise
    return True


def hold_address(index: int, address: ipaddress.IPv4Address | ipaddress.IPv6Address, *, lifetime_s: int) -> None:
    """Add or extend a host address without a subnet for ``lifetime_s``.

    It has host scope, so it is never chosen as a source address. Raises OSError.
    """
    body = _host_body(index, address) + _lifetimes(lifetime_s)
    netlink.change(netlink.ROUTE, _RTM_NEWADDR, netlink.CREATE | netlink.REPLACE, body)


def drop_address(index: int, address: ipaddress.IPv4Address | ipaddress.IPv6Address) -> None:
    """Undo :func:`hold_address`. Does nothing if the interface does not have the address. Raises OSError."""
    try:
        netlink.change(netlink.ROUTE, _RTM_DELADDR, 0, _host_body(index, address))
    except OSError as error:
        if error.errno not in (errno.EADDRNOTAVAIL, errno.ENODEV):
            raise


def open_changes(*, additions: bool = True) -> socket.socket:
    """Return a non-blocking socket that becomes readable when a link or an address changes. Raises OSError.

    Without ``additions``, new addresses are filtered out. The kernel reports each lifetime extension as a new address,
    so every expiring address would otherwise wake all watchers twice a second.
    """
    return _subscribe(_GROUP_LINK | _GROUP_IPV4_ADDRESS | _GROUP_IPV6_ADDRESS, () if additions else _ALL_BUT_ADDITIONS)


def open_link_changes() -> socket.socket:
    """Return a non-blocking socket that becomes readable when a link changes. Raises OSError."""
    return _subscribe(_GROUP_LINK, ())


def open_removals() -> socket.socket:
    """Return a non-blocking socket for :func:`read_removals`. Raises OSError."""
    return _subscribe(_GROUP_IPV4_ADDRESS | _GROUP_IPV6_ADDRESS, _ALL_BUT_ADDITIONS)


def read_removals(removals: socket.socket) -> set[Address]:
    """Return the addresses that were removed or have expired since the last call. Raises OSError if some are lost."""
    removed = (_parse_address(body) for kind, body in netlink.pending(removals) if kind == _RTM_DELADDR)
    return {_without_flags(own) for own in removed if own is not None}


def _subscribe(groups: int, instructions: Sequence[tuple[int, int, int, int]]) -> socket.socket:
    changes = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_CLOEXEC, socket.NETLINK_ROUTE)
    try:
        changes.setblocking(False)
        if instructions:
            attach_socket_filter(changes, instructions)
        changes.bind((0, groups))
    except OSError:
        changes.close()
        raise
    return changes


def drain_changes(changes: socket.socket) -> None:
    """Discard the pending notifications. The caller then reads the current state, so overflows are harmless."""
    while True:
        try:
            changes.recv(netlink.RECEIVE_BYTES)
        except BlockingIOError:
            return
        except OSError as error:
            if error.errno != errno.ENOBUFS:
                return


def _address_body(address: Address, how: int = 0) -> bytes:
    raw = address.address.packed
    family = socket.AF_INET if address.address.version == 4 else socket.AF_INET6
    body = _ADDRESS.pack(family, address.prefix, 0, 0, address.index)
    body += netlink.attribute(_IFA_LOCAL, raw) + netlink.attribute(_IFA_ADDRESS, raw)
    if how:
        body += netlink.attribute(_IFA_FLAGS, struct.pack("=I", how))
    if isinstance(address.address, ipaddress.IPv4Address) and address.prefix < 31:
        network = ipaddress.IPv4Network((address.address, address.prefix), strict=False)
        body += netlink.attribute(_IFA_BROADCAST, network.broadcast_address.packed)
    return body


def _lifetimes_of(address: Address, lifetime_s: int) -> bytes:
    """Encode the lifetimes. IPv6 addresses are never preferred, so they are used as a source only if there is
    no other.
    """
    return _lifetimes(lifetime_s, preferred_s=lifetime_s if address.address.version == 4 else 0)


def _host_body(index: int, address: ipaddress.IPv4Address | ipaddress.IPv6Address) -> bytes:
    family = socket.AF_INET if address.version == 4 else socket.AF_INET6
    raw = address.packed
    # For IPv6 the kernel derives the scope from the address.
    body = _ADDRESS.pack(family, address.max_prefixlen, 0, _SCOPE_HOST, index)
    return body + netlink.attribute(_IFA_LOCAL, raw) + netlink.attribute(_IFA_ADDRESS, raw)


def _lifetimes(lifetime_s: int, *, preferred_s: int | None = None) -> bytes:
    preferred_s = lifetime_s if preferred_s is None else preferred_s
    return netlink.attribute(_IFA_CACHEINFO, _LIFETIMES.pack(preferred_s, lifetime_s, 0, 0))
