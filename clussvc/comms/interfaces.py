"""What there is to see of this node's own addresses: links, addresses, ping targets, and who is heard where.

The kernel tells of changes of links and addresses in the moment they happen (docs/decisions/netlink.md); how long ago
each peer was heard at each address is looked up in the heartbeat extension a few times in a second. The core is told
only when something of it has changed, so a quiet network costs it nothing. Nothing is decided here: whether a change
matters, and what follows, is for the core and the log.

An address of the loopback, and one that is the machine's own by a route alone, are taken to work; for these the
heartbeats alone tell. One that the machine does not have may come later (see clussvc/linux/net/freebind.py).
"""

from __future__ import annotations

import contextlib
import ipaddress
import os
import select
import threading
import time
from collections.abc import Callable, Mapping
from ipaddress import IPv4Address, IPv6Address
from typing import Final

import structlog

from clussvc.comms.ping import Pinger
from clussvc.core.events import InterfacesChanged
from clussvc.linux.net import rtnetlink
from clussvc.linux.net.rtnetlink import Link, OwnAddress
from clussvc.membership.connectivity import LinkStatus
from clussvc.model.ids import NodeId

POLL_INTERVAL_S: Final = 0.25
"""How often the ages of heartbeats are looked at; links need no looking."""
LINKS_INTERVAL_S: Final = 5.0
"""How often links are looked at all the same, should a message of the kernel have been lost."""
MISSING_INTERVAL_S: Final = 0.5
"""How often it is looked whether a missing address has come. Each extension of another one's lifetime would be told in
the same words as an address that comes."""
REMOVAL_GRACE_S: Final = 2.0
"""How long an address may be missing from a working link before that is reported. Network managers remove and add all
addresses when they set up an interface again. Leases do not wait for this."""
REMOVALS_GRACE_S: Final = 10.0
"""The limit for removals that follow each other so closely that their grace periods overlap."""

log = structlog.get_logger()


class InterfaceWatcher:
    """Watches the node's addresses on a thread of its own; ``start`` and ``stop`` may be called once each."""

    def __init__(
        self,
        *,
        addresses: tuple[str, ...],
        ages: Callable[[], Mapping[int, list[int]]],
        notify: Callable[[InterfacesChanged], None],
        lost_ms: int,
        on_added: Callable[[int], None] = lambda place: None,
    ) -> None:
        """``ages``: for each peer, the milliseconds since it was heard at each of the addresses, or -1; who was not
        heard for ``lost_ms`` is not heard there. ``tell``, and ``came`` with the place of an address that the machine
        has now, or has on another card, are called on the thread of this object."""
        self._addresses = addresses
        self._ages = ages
        self._notify = notify
        self._lost_ms = lost_ms
        self._on_added = on_added
        self._nic_indexes: dict[int, int] = {}
        """The cards on which the kernel has had the addresses last, by the places of these."""
        self._links: dict[int, LinkStatus] = {}
        self._graces: dict[int, tuple[float, float]] = {}
        """When the latest grace period began and when it ends, by the place of the address."""
        self._last: InterfacesChanged | None = None
        self._targets: Mapping[int, tuple[str, ...]] = {}
        self._pinger = Pinger()
        self._stopping = False
        self._wake = os.eventfd(0, os.EFD_CLOEXEC | os.EFD_NONBLOCK)
        self._thread = threading.Thread(target=self._run, name="interfaces", daemon=True)

    def start(self) -> None:
        """Begin to watch."""
        self._thread.start()

    def stop(self) -> None:
        """End the thread."""
        self._stopping = True
        with contextlib.suppress(OSError):
            os.eventfd_write(self._wake, 1)
        if self._thread.is_alive():
            self._thread.join(5)
        os.close(self._wake)

    def use_timing(self, lost_ms: int) -> None:
        """From now on a peer counts as not heard after so long."""
        self._lost_ms = lost_ms

    def ping(self, targets: Mapping[int, tuple[str, ...]]) -> None:
        """What must answer on which network from now on, by the places of addresses."""
        self._targets = dict(targets)

    # --- the thread -------------------------------------------------------------------------------------------------

    def _run(self) -> None:
        try:
            changes = rtnetlink.open_changes(additions=False)
        except OSError as error:
            log.warning("interfaces.unwatched", because=error.strerror)
            return
        poll = select.poll()
        poll.register(changes, select.POLLIN)
        poll.register(self._wake, select.POLLIN)
        links_due_s = 0.0
        with changes, contextlib.closing(self._pinger):
            while not self._stopping:
                for fd in self._pinger.filenos():
                    poll.register(fd, select.POLLIN)
                ready = {fd for fd, _ in poll.poll(POLL_INTERVAL_S * 1000)}
                if changes.fileno() in ready:
                    rtnetlink.drain_changes(changes)
                    links_due_s = 0.0
                now_s = time.monotonic()
                if now_s >= links_due_s:
                    self._poll_links()
                    links_due_s = now_s + (MISSING_INTERVAL_S if self.missing else LINKS_INTERVAL_S)
                for fd in self._pinger.filenos():
                    with contextlib.suppress(KeyError):
                        poll.unregister(fd)
                self._pinger.step(self._sources(), now_s)
                if not self._stopping:
                    self._report_changes(now_s)

    def _poll_links(self) -> None:
        try:
            links = {link.index: link for link in rtnetlink.links()}
            addresses = rtnetlink.own_addresses()
        except OSError as error:
            log.warning("interfaces.unknown", because=error.strerror)
            return
        for position, address in enumerate(self._addresses):
            status = self._link_status(position, address, links, addresses)
            if status is not None:
                self._links[position] = status

    def _link_status(
        self, position: int, address: str, links: Mapping[int, Link], addresses: list[OwnAddress]
    ) -> LinkStatus | None:
        """What the kernel says of one address; None: nothing."""
        plain, _, scope = address.partition("%")
        try:
            wanted = ipaddress.ip_address(plain)
        except ValueError:
            return None
        if wanted.is_loopback or wanted.is_unspecified:
            return None
        found = next((each for each in addresses if each.address == wanted and _is_on(each, scope, links)), None)
        if found is None:
            return self._missing_address_status(position, address, wanted, links)
        if self._nic_indexes.get(position) != found.index:
            if position in self._links:
                log.info("address.came", address=address)
            self._nic_indexes[position] = found.index
            self._on_added(position)
        link = links.get(found.index)
        name = link.name if link is not None else ""
        trouble = "" if link is not None and link.works else f"the link {name} is down or has no carrier"
        if found.duplicate and not trouble:
            trouble = f"another host of the network has the address {address}"
        return LinkStatus(prefix=found.prefix, adapter=name, trouble=trouble)

    def _missing_address_status(
        self, position: int, address: str, wanted: IPv4Address | IPv6Address, links: Mapping[int, Link]
    ) -> LinkStatus | None:
        """No card has the address."""
        before, nic_index, now_s = self._links.get(position), self._nic_indexes.pop(position, None), time.monotonic()
        if before is not None:
            if nic_index is None and before.trouble:
                return before
            if not before.trouble and any(link.name == before.adapter and link.works for link in links.values()):
                if nic_index is not None:
                    began_s = self._graces[position][0] if self._in_grace(position, now_s) else now_s
                    self._graces[position] = began_s, min(now_s + REMOVAL_GRACE_S, began_s + REMOVALS_GRACE_S)
                if self._in_grace(position, now_s):
                    return before
            self._graces.pop(position, None)
            trouble = f"{address} was removed from {before.adapter}"
        else:
            with contextlib.suppress(OSError):
                route = rtnetlink.route_to(wanted)
                if route is not None and route.local:
                    return None
            trouble = f"the machine does not have the address {address}"
        log.warning("address.missing", because=trouble)
        return LinkStatus(
            prefix=before.prefix if before else 0, adapter=before.adapter if before else "", trouble=trouble
        )

    def _in_grace(self, position: int, now_s: float) -> bool:
        return position in self._graces and now_s < self._graces[position][1]

    @property
    def missing(self) -> tuple[str, ...]:
        """The addresses that the machine does not have now. May be asked from any thread."""
        return tuple(self._addresses[position] for position in sorted(set(self._links) - set(self._nic_indexes)))

    def _sources(self) -> dict[int, tuple[str, str, tuple[str, ...]]]:
        """Where to ping from: the node's own address, its interface, and the targets, for the links that work."""
        found = {}
        for position, targets in self._targets.items():
            link = self._links.get(position)
            if targets and position < len(self._addresses) and not (link is not None and link.trouble):
                found[position] = (self._addresses[position], link.adapter if link is not None else "", targets)
        return found

    def _report_changes(self, now_s: float) -> None:
        links = dict(self._links)
        for position, targets in self._pinger.silent(now_s).items():
            link = links.get(position, LinkStatus())
            if not link.trouble:
                trouble = f"no ping target answers ({', '.join(targets)})"
                links[position] = LinkStatus(prefix=link.prefix, adapter=link.adapter, trouble=trouble)
        heard = frozenset(
            (NodeId(node), position)
            for node, ages in self._ages().items()
            for position, age_ms in enumerate(ages[: len(self._addresses)])
            if 0 <= age_ms <= self._lost_ms
        )
        if self._last is not None:
            # Without its address the node hears nobody there, which would count as a failed interface as well.
            heard |= {each for each in self._last.heard if self._in_grace(each[1], now_s)}
        status = InterfacesChanged(links=links, heard=heard)
        if status != self._last:
            self._last = status
            self._notify(status)


def _is_on(found: OwnAddress, scope: str, links: Mapping[int, Link]) -> bool:
    """Whether an address is that of the interface that was named, by its name or its number; every one without a
    name. A link-local address may be the same on several interfaces."""
    link = links.get(found.index)
    return not scope or scope == str(found.index) or (link is not None and link.name == scope)
