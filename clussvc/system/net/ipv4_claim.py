"""IPv4 address conflict detection: announces an address by gratuitous ARP and defends it (RFC 5227, section 2.4).

Several interfaces may be on one segment, and Linux answers on each of them for all its addresses (ARP flux). Clients
would learn either interface, and lose the address when the wrong one's cable is pulled. An interface that is seen
answering for another one's address is therefore restricted to its own addresses (``arp_ignore``, ``arp_announce``). No
other interface is changed. The settings are never reverted, since others may rely on them by then.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Callable
from pathlib import Path
from typing import Final

from clussvc.system.net import arp
from clussvc.system.net.conflicts import AddressClaim
from clussvc.system.net.rtnetlink import Link

_SETTINGS: Final = Path("/proc/sys/net/ipv4/conf")
_STRICT_ARP_IGNORE: Final = (1, 2, 8)
"""Values of ``arp_ignore`` with which an interface does not answer for other interfaces' addresses."""


class Ipv4Claim(AddressClaim):
    """Announces and defends one IPv4 address on one interface, from the moment it was added."""

    def __init__(
        self,
        link: Link,
        address: ipaddress.IPv4Address,
        *,
        lost: Callable[[str], None],
        warn: Callable[[str], None],
        heeds_others: bool = True,
    ) -> None:
        """``warn`` receives messages for the administrator."""
        super().__init__(lost=lost, heeds_others=heeds_others)
        self._link = link
        self._address = address
        self._warn = warn
        self._answering: set[str] = set()
        """Other interfaces that could not be stopped from answering."""

    def _send_announcement(self) -> None:
        arp.announce(self._link.name, self._link.hardware, self._address)

    def _listen(self) -> arp.ArpListener:
        return arp.ArpListener(self._link.name, self._link.hardware, self._address)

    def _silence(self, interfaces: list[Link]) -> bool:
        """Restrict these interfaces to answering for their own addresses. Returns whether anything has changed."""
        changed = False
        for interface in interfaces:
            if interface.name in self._answering:
                continue
            problem = _set_arp_ignore(interface.name)
            where = (
                f"{interface.name}, which is on the same segment as {self._link.name}, answered for {self._address} too"
            )
            if problem:
                self._answering.add(interface.name)
                self._warn(
                    f"{where}, and that cannot be prevented ({problem}), so clients may use the wrong interface: set "
                    f"net.ipv4.conf.{interface.name}.arp_ignore=1 and arp_announce=2 on this machine"
                )
            else:
                changed = True
                self._warn(f"{where}; it now answers only for its own addresses (arp_ignore)")
        return changed


def _set_arp_ignore(interface: str) -> str:
    """Stop an interface from answering for other interfaces' addresses. Returns the reason if that fails."""
    try:
        _raise_setting(interface, "arp_announce", 2)
        if _setting(interface, "arp_ignore") not in _STRICT_ARP_IGNORE:
            _raise_setting(interface, "arp_ignore", 1)
    except OSError as error:
        return error.strerror or str(error)
    # The kernel uses the greater of the interface's value and that of "all".
    held = max(_setting(interface, "arp_ignore"), _setting("all", "arp_ignore"))
    return "" if held in _STRICT_ARP_IGNORE else f"net.ipv4.conf.all.arp_ignore is {held}"


def _raise_setting(interface: str, name: str, value: int) -> None:
    if _setting(interface, name) != value:
        (_SETTINGS / interface / name).write_text(str(value))


def _setting(interface: str, name: str) -> int:
    return int((_SETTINGS / interface / name).read_text())
