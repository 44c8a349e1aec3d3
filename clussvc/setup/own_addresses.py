"""Whether the addresses that a new node is given are ones by which the others can reach it.

Checked before a cluster is made or a token is used: a node with a wrong address is admitted and never heard. What is
refused names the addresses that this machine has, the best one first.
"""

from __future__ import annotations

import contextlib
import ipaddress
from collections.abc import Sequence
from ipaddress import IPv4Address, IPv6Address

from clussvc.linux import rtnetlink
from clussvc.model.errors import ClusterError

HOST_NAME_ADDRESS = "127.0.1.1"
"""What Debian writes into /etc/hosts for the machine's own name, so that 'hostname -i' prints it."""
_FAR_AWAY = ("192.0.2.1", "2001:db8::1")
"""Addresses of nobody: the way to them begins at the card that leads out of here."""

Address = IPv4Address | IPv6Address


def check_own(typed: Sequence[str], *, contacts: Sequence[str] = (), on_loopback: bool = False) -> tuple[str, ...]:
    """The addresses of a new node in their usual form. ``contacts`` are members of the cluster that it joins.

    An address of the loopback makes a node that only others on the same machine reach. It is taken for the first node
    of a cluster, where that is what a try-out wants (see :func:`note_on`), and where all contacts are there as well;
    HOST_NAME_ADDRESS only if loopback is known to be meant (``on_loopback``). Raises ClusterError(``bad-address``).
    """
    found: list[Address] = []
    for text in typed:
        try:
            address = ipaddress.ip_address(text.strip())
        except ValueError:
            raise _refused(f"{text[:80]!r} is no IP address", contacts) from None
        why = _why_not(address, contacts, on_loopback=on_loopback)
        if why:
            raise _refused(f"{address} {why}", contacts)
        if address in found:
            raise _refused(f"{address} is given twice; one address for each network is enough", contacts)
        found.append(address)
    return tuple(map(str, found))


def note_on(addresses: Sequence[str]) -> str:
    """What to tell of a node with these addresses; empty: nothing."""
    if not all(ipaddress.ip_address(each).is_loopback for each in addresses):
        return ""
    best = next(iter(reachable(())), "")
    other = f"; for nodes on other machines, create it with {best[0]}" if best else ""
    return f"{addresses[0]} is reached from this machine alone, so this is a cluster to try things out{other}."


def _why_not(address: Address, contacts: Sequence[str], *, on_loopback: bool) -> str:
    """The end of a sentence that begins with the address; empty: it can be that of a node."""
    if address.is_unspecified:
        return "stands for all addresses of a machine, and the other nodes need one that leads to this one"
    if address.is_loopback:
        outside = [each for each in contacts if not ipaddress.ip_address(each.partition("%")[0]).is_loopback]
        if outside:
            return f"is reached from this machine alone, and not from {outside[0]}, where the cluster is"
        if str(address) == HOST_NAME_ADDRESS and not (on_loopback or contacts):
            return "is what this machine calls itself (/etc/hosts), and no other one reaches it there"
        return ""
    with contextlib.suppress(OSError):
        route = rtnetlink.route_to(address)
        if route is None or not route.local:
            return "is not an address of this machine"
    return ""


def _refused(why: str, contacts: Sequence[str]) -> ClusterError:
    known = reachable(contacts)
    if not known:
        return ClusterError("bad-address", f"{why}. This machine has none that others could reach: give it one first")
    listed = ", ".join(f"{address} ({card})" for address, card in known)
    message = f"{why}. This machine has {listed}: the same command works with {known[0][0]}"
    return ClusterError("bad-address", message)


def reachable(contacts: Sequence[str]) -> list[tuple[str, str]]:
    """Addresses of this machine that others may reach, with their cards; first the one that leads to the contacts, or
    out of here."""
    names = {link.index: link.name for link in rtnetlink.links() if link.works}
    found = [
        (str(each.address), names[each.index])
        for each in rtnetlink.own_addresses()
        if each.index in names
        and not (each.address.is_loopback or each.address.is_link_local or each.duplicate or each.temporary)
    ]
    wanted = [ipaddress.ip_address(each.partition("%")[0]) for each in (*contacts, *_FAR_AWAY)]
    sources = [str(route.source) for each in wanted if (route := rtnetlink.route_to(each)) is not None]
    return sorted(found, key=lambda one: sources.index(one[0]) if one[0] in sources else len(sources))
