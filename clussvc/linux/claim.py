"""Claims an IPv4 address on a network segment: announces it, listens, and defends it (RFC 5227, section 2.4).

Another machine that claims the address is answered once; when it insists, the address is lost to it. Only a link
address that is none of this machine's own tells of another machine. Several cards may be on one segment, and Linux
answers on each of them for all addresses that it has, whichever card has them. Clients would then learn one card or the
other, and lose the address when the cable of the wrong one is pulled. So a card that is heard to answer for an address
of another is told to answer for its own alone (``arp_ignore``), and not to speak in the name of others
(``arp_announce``). No other card is touched. The settings stay as they are then: who else relies on them by now is not
known.
"""

from __future__ import annotations

import contextlib
import ipaddress
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Final

from clussvc.linux import arp, rtnetlink
from clussvc.linux.rtnetlink import Link

DEFEND_INTERVAL_S: Final = 10.0
"""For so long after the first announcement the claims of others count, as in the RFC."""
LISTENING_PAUSE_S: Final = 0.2
"""How soon the listener notices that the claim is over."""

_SETTINGS: Final = Path("/proc/sys/net/ipv4/conf")
_FOR_ITSELF: Final = (1, 2, 8)
"""Values of ``arp_ignore`` with which a card does not answer for the addresses of others."""


class Claim:
    """One address on one card, from the moment in which it was added."""

    def __init__(
        self,
        link: Link,
        address: ipaddress.IPv4Address,
        *,
        lost: Callable[[str], None],
        tell: Callable[[str], None],
        heeds_others: bool = True,
    ) -> None:
        """``lost`` is called, once, with the link address of another machine that insists on having the address, and
        never without ``heeds_others``; ``tell`` with what the administrator should know."""
        self._link = link
        self._address = address
        self._lost = lost
        self._tell = tell
        self._heeds_others = heeds_others
        self._lock = threading.Lock()
        self._announcing = False
        self._series = 0
        """The newest series of announcements, whose thread is the one that listens."""
        self._over = threading.Event()
        self._answering: set[str] = set()
        """Other cards that could not be kept from answering."""

    def announce(self) -> None:
        """Tell all neighbours now, and again for some seconds. Nothing happens while that is under way.

        Raises OSError.
        """
        with self._lock:
            if self._announcing or self._over.is_set():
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
        """Claim the address no more."""
        self._over.set()

    def _follow_up(self, series: int, begin_s: float) -> None:
        link, claims = self._link, 0
        due_s = [begin_s + delay_s for delay_s in arp.ANNOUNCEMENT_DELAYS_S[1:]]
        end_s = begin_s + DEFEND_INTERVAL_S
        try:
            # A link that goes down meanwhile is reported by the kernel's event.
            with contextlib.suppress(OSError), arp.Listener(link.name, link.hardware, self._address) as listener:
                listener.probe()
                while (now_s := time.monotonic()) < end_s and self._series == series:
                    other = listener.wait(min((due_s[0] if due_s else end_s) - now_s, LISTENING_PAUSE_S))
                    if self._over.is_set():
                        return
                    again = False
                    if other and (mine := _cards_with(other)):
                        again = self._keep_silent(mine)
                    elif other and self._heeds_others:
                        claims += 1
                        again = True
                    if claims > 1:
                        self._over.set()
                        self._lost(other.hex(":"))
                        return
                    if due_s and time.monotonic() >= due_s[0]:
                        again = True
                        del due_s[0]
                        # What happens from now on is worth a series of its own.
                        self._announcing = bool(due_s)
                    if again:
                        arp.announce(link.name, link.hardware, self._address)
                        listener.probe()
        finally:
            if self._series == series:
                self._announcing = False

    def _keep_silent(self, cards: list[Link]) -> bool:
        """Have these cards answer for their own addresses alone; whether anything has changed by that."""
        changed = False
        for card in cards:
            if card.name in self._answering:
                continue
            trouble = _answer_for_itself(card.name)
            where = f"{card.name}, which is on the same segment as {self._link.name}, answered for {self._address} too"
            if trouble:
                self._answering.add(card.name)
                self._tell(
                    f"{where}, and cannot be kept from it ({trouble}), so clients may use the wrong card: set"
                    f" net.ipv4.conf.{card.name}.arp_ignore=1 and arp_announce=2 on this machine"
                )
            else:
                changed = True
                self._tell(f"{where}; it answers for its own addresses alone from now on (arp_ignore)")
        return changed


def _cards_with(hardware: bytes) -> list[Link]:
    """The cards of this machine with that link address. One that is a port of another may share it with that."""
    return [link for link in rtnetlink.links() if link.hardware == hardware]


def _answer_for_itself(card: str) -> str:
    """Why the card goes on answering for the addresses of others; empty: it does no more."""
    try:
        _raise_setting(card, "arp_announce", 2)
        if _setting(card, "arp_ignore") not in _FOR_ITSELF:
            _raise_setting(card, "arp_ignore", 1)
    except OSError as error:
        return error.strerror or str(error)
    # The greater one of the card's value and that of all cards holds.
    held = max(_setting(card, "arp_ignore"), _setting("all", "arp_ignore"))
    return "" if held in _FOR_ITSELF else f"net.ipv4.conf.all.arp_ignore is {held}"


def _raise_setting(card: str, name: str, value: int) -> None:
    if _setting(card, name) != value:
        (_SETTINGS / card / name).write_text(str(value))


def _setting(card: str, name: str) -> int:
    return int((_SETTINGS / card / name).read_text())
