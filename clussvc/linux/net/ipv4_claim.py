"""IPv4 address conflict detection: announces an address by gratuitous ARP and defends it (RFC 5227, section 2.4).

A claim from another machine is answered once. If that machine claims the address again, the address is lost. Only a MAC
address that is not this machine's indicates another machine.

Several interfaces may be on one segment, and Linux answers on each of them for all its addresses (ARP flux). Clients
would learn either interface, and lose the address when the wrong one's cable is pulled. An interface that is seen
answering for another one's address is therefore restricted to its own addresses (``arp_ignore``, ``arp_announce``). No
other interface is changed. The settings are never reverted, since others may rely on them by then.
"""

from __future__ import annotations

import contextlib
import ipaddress
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Final

from clussvc.linux.net import arp, rtnetlink
from clussvc.linux.net.rtnetlink import Link

DEFEND_INTERVAL_S: Final = 10.0
"""Conflicting claims count for this long after the first announcement, as in the RFC."""
LISTENING_PAUSE_S: Final = 0.2
"""How soon the listener notices that the claim has ended."""

_SETTINGS: Final = Path("/proc/sys/net/ipv4/conf")
_STRICT_ARP_IGNORE: Final = (1, 2, 8)
"""Values of ``arp_ignore`` with which an interface does not answer for other interfaces' addresses."""


class Ipv4Claim:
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
        """``lost`` is called once with the MAC address of a machine that keeps claiming the address, but only with
        ``heeds_others``. ``warn`` receives messages for the administrator.
        """
        self._link = link
        self._address = address
        self._lost = lost
        self._warn = warn
        self._heeds_others = heeds_others
        self._lock = threading.Lock()
        self._announcing = False
        self._series = 0
        """Number of the latest series of announcements. Only its thread keeps listening."""
        self._stopped = threading.Event()
        self._answering: set[str] = set()
        """Other interfaces that could not be stopped from answering."""

    def announce(self) -> None:
        """Send a gratuitous ARP now and repeat it for some seconds. Does nothing during such a series.

        Raises OSError.
        """
        with self._lock:
            if self._announcing or self._stopped.is_set():
                return
            self._announcing = True
            self._series += 1
            series = self._series
        begin_s = time.monotonic()
        try:
            arp.announce(self._link.name, self._link.hardware, self._address)
        except OSError:
            self._announcing = False
            raise
        threading.Thread(target=self._follow_up, args=(series, begin_s), name="announcer", daemon=True).start()

    def end(self) -> None:
        """Stop claiming the address."""
        self._stopped.set()

    def _follow_up(self, series: int, begin_s: float) -> None:
        link, claims = self._link, 0
        due_s = [begin_s + delay_s for delay_s in arp.ANNOUNCEMENT_DELAYS_S[1:]]
        end_s = begin_s + DEFEND_INTERVAL_S
        try:
            # If the link goes down meanwhile, the kernel's link event reports that.
            with contextlib.suppress(OSError), arp.ArpListener(link.name, link.hardware, self._address) as listener:
                listener.probe()
                while (now_s := time.monotonic()) < end_s and self._series == series:
                    other = listener.wait(min((due_s[0] if due_s else end_s) - now_s, LISTENING_PAUSE_S))
                    if self._stopped.is_set():
                        return
                    again = False
                    if other and (mine := _interfaces_with(other)):
                        again = self._restrict_arp_replies(mine)
                    elif other and self._heeds_others:
                        claims += 1
                        again = True
                    if claims > 1:
                        self._stopped.set()
                        self._lost(other.hex(":"))
                        return
                    if due_s and time.monotonic() >= due_s[0]:
                        again = True
                        del due_s[0]
                        # After the last announcement, a new event starts a new series.
                        self._announcing = bool(due_s)
                    if again:
                        arp.announce(link.name, link.hardware, self._address)
                        listener.probe()
        finally:
            if self._series == series:
                self._announcing = False

    def _restrict_arp_replies(self, interfaces: list[Link]) -> bool:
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


def _interfaces_with(hardware: bytes) -> list[Link]:
    """Return this machine's interfaces with this MAC address. A port of a bridge or bond may share it with
    its master.
    """
    return [link for link in rtnetlink.links() if link.hardware == hardware]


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
