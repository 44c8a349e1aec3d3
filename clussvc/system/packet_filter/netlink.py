"""Netlink queries for the XDP programs on an interface and the TCP sockets of this network namespace."""

from __future__ import annotations

import errno
import socket
import struct
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

from clussvc.system.net import netlink, rtnetlink

_RTM_NEWLINK, _RTM_GETLINK = 16, 18
_IFLA_IFNAME, _IFLA_LINK, _IFLA_MASTER, _IFLA_XDP = 3, 5, 10, 43
_LINK: Final = struct.Struct("=BxHiII")
_MODES: Final = {5: "native", 6: "generic", 7: "offloaded"}
"""The attributes inside IFLA_XDP that hold a program id, by attach mode."""

_SOCK_DIAG_BY_FAMILY: Final = 20
_TCP_FIN_WAIT2, _TCP_LISTEN = 5, 10
_TCP_STATES: Final = (1 << 12) - 2 - (1 << 6) - (1 << 7)
"""Bit mask of all TCP states except TIME_WAIT and CLOSE."""
_REQUEST_BODY: Final = struct.Struct("=BBBxI48x")
_SOCKET: Final = struct.Struct(">HH16s16s")
_INODE: Final = struct.Struct("=68xI")
_MAPPED: Final = bytes(10) + b"\xff\xff"

TcpEndpoints = tuple[bytes, int, bytes, int]
"""Remote address and port, then local address and port. Addresses have 16 bytes, with IPv4 mapped into IPv6."""


def xdp_programs(index: int) -> list[tuple[int, str]]:
    """Return the ids and modes of the programs on an interface, or none if it is gone. Raises OSError."""
    return _programs(_link_attributes(index))


def _programs(link: dict[int, bytes]) -> list[tuple[int, str]]:
    return [
        (struct.unpack("=I", inner)[0], _MODES[which])
        for which, inner in netlink.attributes(link.get(_IFLA_XDP, b"")).items()
        if which in _MODES and len(inner) == 4
    ]


@dataclass(frozen=True, slots=True, kw_only=True)
class UpperInterface:
    """An interface that is stacked on another one, such as a VLAN interface, and has an XDP program."""

    index: int
    name: str
    program: int


def programs_above(index: int) -> list[UpperInterface]:
    """Return the interfaces directly above this one that have an XDP program. Raises OSError."""
    links = {}
    for kind, body in netlink.dump(netlink.ROUTE, _RTM_GETLINK, _LINK.pack(socket.AF_UNSPEC, 0, 0, 0, 0)):
        if kind == _RTM_NEWLINK:
            links[_LINK.unpack_from(body)[2]] = netlink.attributes(body[_LINK.size :])
    master = _number(links.get(index, {}).get(_IFLA_MASTER))
    return [
        UpperInterface(index=each, name=link.get(_IFLA_IFNAME, b"").rstrip(b"\0").decode(), program=programs[0][0])
        for each, link in links.items()
        # The two ends of a veth pair refer to each other, but are not stacked.
        if (each == master or (_number(link.get(_IFLA_LINK)) == index and rtnetlink.kind_of_link(each)[0] != "veth"))
        and (programs := _programs(link))
    ]


def _number(value: bytes | None) -> int:
    return int(struct.unpack("=I", value)[0]) if value is not None and len(value) == 4 else 0


def _link_attributes(index: int) -> dict[int, bytes]:
    try:
        kind, body = netlink.query(netlink.ROUTE, _RTM_GETLINK, _LINK.pack(socket.AF_UNSPEC, 0, index, 0, 0))
    except OSError as error:
        if error.errno == errno.ENODEV:
            return {}
        raise
    assert kind == _RTM_NEWLINK, kind
    return netlink.attributes(body[_LINK.size :])


def tcp_sockets() -> tuple[set[TcpEndpoints], set[tuple[bytes, int]]]:
    """Return this network namespace's TCP connections and its listening endpoints.

    A connection is left out once its server has closed it and all data are acknowledged. A wildcard listener has the
    unspecified IPv6 address. Raises OSError.
    """
    connections: set[TcpEndpoints] = set()
    listening: set[tuple[bytes, int]] = set()
    for family in (socket.AF_INET, socket.AF_INET6):
        for state, here_port, there_port, here, there in _dump_sockets(family):
            if family == socket.AF_INET:
                here, there = _MAPPED + here[:4], _MAPPED + there[:4]
            if state != _TCP_LISTEN:
                connections.add((there, there_port, here, here_port))
            else:
                # The unspecified IPv4 address is in mapped form here. Store both wildcards in the same form.
                listening.add((bytes(16) if here == _MAPPED + bytes(4) else here, here_port))
    return connections, listening


def _dump_sockets(family: int) -> Iterator[tuple[int, int, int, bytes, bytes]]:
    body = _REQUEST_BODY.pack(family, socket.IPPROTO_TCP, 0, _TCP_STATES)
    for _, message in netlink.dump(netlink.SOCK_DIAG, _SOCK_DIAG_BY_FAMILY, body):
        here_port, there_port, here, there = _SOCKET.unpack_from(message, 4)
        if message[1] != _TCP_FIN_WAIT2 or _INODE.unpack_from(message)[0]:
            yield message[1], here_port, there_port, here, there
