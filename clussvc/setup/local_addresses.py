"""Validation of a new node's addresses: other nodes must be able to reach them.

They are checked before a cluster is created or a token is used, because a node with a wrong address would be admitted
and stay unreachable. A refusal lists this machine's addresses, the best one first.
"""

from __future__ import annotations

import contextlib
import ipaddress
from collections.abc import Sequence
from ipaddress import IPv4Address, IPv6Address

from clussvc.model.errors import ClusterError
from clussvc.system.net import rtnetlink

HOST_NAME_ADDRESS = "127.0.1.1"
"""The address that Debian puts in /etc/hosts for the machine's own name, which 'hostname -i' therefore prints."""
_REMOTE_ADDRESSES = ("192.0.2.1", "2001:db8::1")
"""Documentation addresses, used only to look up the interface of the default route."""

Address = IPv4Address | IPv6Address


def check_local_addresses(
    typed: Sequence[str], *, contacts: Sequence[str] = (), on_loopback: bool = False
) -> tuple[str, ...]:
    """Validate and normalise the addresses of a new node. ``contacts`` are members of the cluster that it joins.

    A loopback address is reachable only by nodes on the same machine. It is accepted for the first node of a test
    cluster (see :func:`loopback_note`), and if all contacts are on loopback too. HOST_NAME_ADDRESS is accepted only if
    loopback is known to be intended (``on_loopback``). Raises ClusterError(``bad-address``).
    """
    found: list[Address] = []
    for text in typed:
        try:
            address = ipaddress.ip_address(text.strip())
        except ValueError:
            raise _refused(f"{text[:80]!r} is not an IP address", contacts) from None
        reason = _address_problem(address, contacts, on_loopback=on_loopback)
        if reason:
            raise _refused(f"{address} {reason}", contacts)
        if address in found:
            raise _refused(f"{address} is given twice; one address for each network is enough", contacts)
        found.append(address)
    return tuple(map(str, found))


def loopback_note(addresses: Sequence[str]) -> str:
    """Return a note for a node that has only loopback addresses, or an empty string."""
    if not all(ipaddress.ip_address(each).is_loopback for each in addresses):
        return ""
    best = next(iter(reachable_addresses(())), "")
    other = f"; for nodes on other machines, create it with {best[0]}" if best else ""
    return f"{addresses[0]} is reachable only from this machine, so this cluster is suitable only for testing{other}."


def _address_problem(address: Address, contacts: Sequence[str], *, on_loopback: bool) -> str:
    """Return why a node cannot use the address, as the end of a sentence; empty if it can."""
    if address.is_unspecified:
        return "stands for all addresses of a machine, but the other nodes need a specific one"
    if address.is_loopback:
        outside = [each for each in contacts if not ipaddress.ip_address(each.partition("%")[0]).is_loopback]
        if outside:
            return f"is reachable only from this machine, and not from {outside[0]}, where the cluster is"
        if str(address) == HOST_NAME_ADDRESS and not (on_loopback or contacts):
            return "is the loopback address of this machine's host name (/etc/hosts), which other machines cannot reach"
        return ""
    with contextlib.suppress(OSError):
        route = rtnetlink.route_to(address)
        if route is None or not route.local:
            return "is not an address of this machine"
    return ""


def _refused(reason: str, contacts: Sequence[str]) -> ClusterError:
    known = reachable_addresses(contacts)
    if not known:
        return ClusterError(
            "bad-address", f"{reason}. This machine has no address that others could reach; assign one first"
        )
    listed = ", ".join(f"{address} ({interface})" for address, interface in known)
    message = f"{reason}. This machine has {listed}: the same command works with {known[0][0]}"
    return ClusterError("bad-address", message)


def reachable_addresses(contacts: Sequence[str]) -> list[tuple[str, str]]:
    """Return this machine's externally reachable addresses with their interfaces. The source address for the contacts
    or for the default route comes first.
    """
    names = {link.index: link.name for link in rtnetlink.links() if link.works}
    found = [
        (str(each.address), names[each.index])
        for each in rtnetlink.own_addresses()
        if each.index in names
        and not (each.address.is_loopback or each.address.is_link_local or each.duplicate or each.temporary)
    ]
    wanted = [ipaddress.ip_address(each.partition("%")[0]) for each in (*contacts, *_REMOTE_ADDRESSES)]
    sources = [str(route.source) for each in wanted if (route := rtnetlink.route_to(each)) is not None]
    return sorted(found, key=lambda one: sources.index(one[0]) if one[0] in sources else len(sources))
