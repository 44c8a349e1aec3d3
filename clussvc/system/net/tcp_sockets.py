"""Lists and discards the TCP connections of local addresses, with a filter that runs in the kernel (sock_diag(7))."""

from __future__ import annotations

import contextlib
import socket
import struct
import sys
from collections.abc import Collection, Iterator
from ipaddress import IPv4Address, IPv6Address
from pathlib import Path
from typing import Final

from clussvc.system.net import netlink

_GET_TCP_SOCKETS: Final = 18
"""TCPDIAG_GETSOCK. Unlike its successor, it covers both address families in one pass over the kernel's table."""
_REQUEST: Final = struct.Struct("=52xI4x")
"""struct inet_diag_req, of which only the states matter."""
_OPEN: Final = sum(1 << state for state in (1, 4, 5, 8, 9, 11))
"""ESTABLISHED, and the half-closed states FIN_WAIT1, FIN_WAIT2, CLOSE_WAIT, LAST_ACK and CLOSING."""
_CLOSING: Final = sum(1 << state for state in (4, 5, 6, 9, 11))
"""FIN_WAIT1, FIN_WAIT2, TIME_WAIT, LAST_ACK and CLOSING."""
_SOCK_DIAG_BY_FAMILY: Final = 20
_SOCK_DESTROY: Final = 21
_SOCKET: Final = struct.Struct("=BBxxI48s")
"""struct inet_diag_req_v2: family, protocol, states, and struct inet_diag_sockid."""
_IDENTITY: Final = struct.Struct("!HH16s16s4x8s")
"""struct inet_diag_sockid: the ports and addresses, local ones first, no interface, and the cookie."""
_ANY_COOKIE: Final = b"\xff" * 8
_LISTEN: Final = 10
_INODE: Final = slice(68, 72)
_REQUEST_WITH_INFO: Final = struct.pack("=3xB48xI4x", 1 << 1, 1 << 1)
"""struct inet_diag_req for ESTABLISHED sockets, with the extension INET_DIAG_INFO."""
_INFO: Final = 2
_LAST_DATA_SENT: Final = struct.Struct("=44xI")
"""tcpi_last_data_sent of struct tcp_info."""
_BYTECODE: Final = 1
_JUMP, _SOURCE_IS = 1, 7
_OPERATION: Final = struct.Struct("=BBH")
"""struct inet_diag_bc_op: the code, and how far to advance if it holds and if it does not."""
_CONDITION: Final = struct.Struct("=BBxxi")
"""struct inet_diag_hostcond: family, prefix length, and port."""
_MAPPED: Final = bytes(10) + b"\xff\xff"
ADDRESSES_PER_FILTER: Final = 256


def connections(addresses: Collection[IPv4Address | IPv6Address]) -> Iterator[tuple[bytes, bytes]]:
    """Yield the open connections of these addresses. Raises OSError.

    Each is the packed local address, and the concatenation of the local port, the peer's port and the peer's address.
    IPv4 connections of IPv6 sockets are reported as IPv4. Connections from an address to itself are left out.
    """
    wanted = list(addresses)
    for at in range(0, len(wanted), ADDRESSES_PER_FILTER):
        request = _REQUEST.pack(_OPEN) + only_local(wanted[at : at + ADDRESSES_PER_FILTER])
        for _, found in netlink.stream(netlink.SOCK_DIAG, _GET_TCP_SOCKETS, request):
            # struct inet_diag_msg has the family at 0, the ports at 4, and the two addresses at 8 and 24.
            if found[0] == socket.AF_INET:
                local, peer = found[8:12], found[24:28]
            elif found[8:20] == _MAPPED:
                local, peer = found[20:24], found[36:40]
            else:
                local, peer = found[8:24], found[24:40]
            if local != peer:
                yield local, found[4:8] + peer


def idle_times_ms(address: IPv4Address | IPv6Address, port: int) -> list[int]:
    """Return how long ago a server last sent data on each connection that it has accepted. Raises OSError."""
    request = _REQUEST_WITH_INFO + only_local([address])
    return [
        _LAST_DATA_SENT.unpack_from(netlink.attributes(found[_INODE.stop :])[_INFO])[0]
        for _, found in netlink.stream(netlink.SOCK_DIAG, _GET_TCP_SOCKETS, request)
        if found[4:6] == port.to_bytes(2, "big") and any(found[_INODE])
    ]


def accepting_socket(connection: socket.socket) -> int:
    """Return the inode of the local socket that listens for this client's connection; 0 if there is none.

    The kernel finds both ends in its hash tables, so the cost does not depend on the number of sockets. Raises OSError.
    """
    server = connection.getpeername()[:2]
    client = connection.getsockname()[:2]
    try:
        # Without an accepted end, the connection has left the node or was redirected past the listener.
        if _find_socket(connection.family, server, client)[1] == _LISTEN:
            return 0
        listener = _find_socket(connection.family, server, (client[0], 0))
    except FileNotFoundError:
        return 0
    return int.from_bytes(listener[_INODE], sys.byteorder)


def _find_socket(family: int, local: tuple[str, int], peer: tuple[str, int]) -> bytes:
    """Return struct inet_diag_msg of the socket that would receive the peer's packets. Raises OSError."""
    addresses = (socket.inet_pton(family, host.partition("%")[0]) for host, _ in (local, peer))
    identity = _IDENTITY.pack(local[1], peer[1], *addresses, _ANY_COOKIE)
    return netlink.query(
        netlink.SOCK_DIAG, _SOCK_DIAG_BY_FAMILY, _SOCKET.pack(family, socket.IPPROTO_TCP, 0, identity)
    )[1]


def discard_closed(address: IPv4Address | IPv6Address) -> None:
    """Discard the sockets of an address that their programs have closed, such as those in TIME_WAIT.

    Raises OSError, for example in a kernel without CONFIG_INET_DIAG_DESTROY.
    """
    request = _REQUEST.pack(_CLOSING) + only_local([address])
    for _, found in list(netlink.stream(netlink.SOCK_DIAG, _GET_TCP_SOCKETS, request)):
        if not any(found[_INODE]):
            with contextlib.suppress(FileNotFoundError):
                identity = _SOCKET.pack(found[0], socket.IPPROTO_TCP, _CLOSING, found[4:52])
                netlink.change(netlink.SOCK_DIAG, _SOCK_DESTROY, 0, identity)


def only_local(addresses: list[IPv4Address | IPv6Address]) -> bytes:
    """Return the attribute that restricts a dump to the sockets with these local addresses."""
    return netlink.attribute(_BYTECODE, _filter(addresses))


def _filter(addresses: list[IPv4Address | IPv6Address]) -> bytes:
    """Compile "the local address is one of these". A program accepts by reaching its end, and rejects by passing it."""
    program = b""
    for address in addresses:
        family = socket.AF_INET if address.version == 4 else socket.AF_INET6
        condition = _CONDITION.pack(family, address.max_prefixlen, -1) + address.packed
        size = _OPERATION.size + len(condition)
        accept = _OPERATION.pack(_JUMP, _OPERATION.size, _OPERATION.size + len(program)) if program else b""
        program = _OPERATION.pack(_SOURCE_IS, size, size + _OPERATION.size) + condition + accept + program
    return program


def activity() -> bytes:
    """Return counters that change whenever any TCP connection is opened or closed. Raises OSError.

    Reading them is much cheaper than listing connections, which visits every slot of the kernel's table.
    """
    values = Path("/proc/thread-self/net/snmp").read_bytes().rpartition(b"\nTcp: ")[2].split(maxsplit=9)
    return b" ".join(values[4:9])  # From ActiveOpens to CurrEstab.
