"""Network interface monitoring: link state, addresses, ping targets, and which peers are reachable at each address.

The kernel reports link and address changes immediately (docs/decisions/resource-types.md). The age of each peer's last
heartbeat at each address is polled from the C extension a few times per second. The core is notified only of changes,
so a stable network costs it nothing. The core and the replicated log decide what a change means.

Loopback addresses, and addresses that are local only through a route, are assumed to work and are judged by heartbeats
alone. A missing address may appear later (see clussvc/system/net/freebind.py).

This link monitor is how a node detects a link failure, such as an unplugged cable.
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

from clussvc.core.events import InterfacesChanged
from clussvc.model.facts.fact import Fact
from clussvc.model.facts.nodes.networks import AddressMissing, AddressRemoved, AddressTaken, NoCarrier, NoPingReply
from clussvc.model.ids import NodeId
from clussvc.state.nodes.connectivity import LinkStatus
from clussvc.system.net import rtnetlink
from clussvc.system.net.ping import Pinger
from clussvc.system.net.rtnetlink import Link, OwnAddress

POLL_INTERVAL_S: Final = 0.25
"""Polling interval for heartbeat ages. Link changes need no polling."""
QUIET_INTERVAL_S: Final = 1.0
"""The longest interval while all is well. A poll is still due as soon as a peer can have become unreachable."""
LINKS_INTERVAL_S: Final = 5.0
"""Interval at which links are polled anyway, in case a netlink message was lost."""
MISSING_INTERVAL_S: Final = 0.5
"""Polling interval while an address is missing. Additions are not subscribed to, because the kernel reports every
lifetime refresh of any address as an addition.
"""
TOGETHER_S: Final = 0.05
"""Links that fail within this time are reported together. Groups wait for an isolated node, but leave one that has
lost only their network.
"""
REMOVAL_GRACE_S: Final = 2.0
"""How long an address may be missing from a working link before that is reported. Network managers remove and add all
addresses when they set up an interface again. Leases do not wait for this."""
REMOVALS_GRACE_S: Final = 10.0
"""The total time limit for a series of removals whose grace periods overlap."""

log = structlog.get_logger()


class InterfaceWatcher:
    """Watches the node's addresses on its own thread. ``start`` and ``stop`` may be called once each."""

    def __init__(
        self,
        *,
        addresses: tuple[str, ...],
        ages: Callable[[], Mapping[int, list[int]]],
        notify: Callable[[InterfacesChanged], None],
        lost_ms: int,
        on_added: Callable[[int], None] = lambda position: None,
    ) -> None:
        """``ages`` returns, for each peer and address, the milliseconds since its last heartbeat, or -1.

        A peer is unreachable at an address after ``lost_ms``. ``on_added`` is called with the position of an address
        that has appeared or moved to another NIC. It and ``notify`` run on this object's thread.
        """
        self._addresses = addresses
        self._ages = ages
        self._notify = notify
        self._lost_ms = lost_ms
        self._on_added = on_added
        self._nic_indexes: dict[int, int] = {}
        """The index of the NIC that last had each address, by address position."""
        self._links: dict[int, LinkStatus] = {}
        self._graces: dict[int, tuple[float, float]] = {}
        """Start and end of the latest grace period, by address position."""
        self._restarts: dict[int, float] = {}
        """Until when a link that was set down is expected back, by address position."""
        self._last: InterfacesChanged | None = None
        self._targets: Mapping[int, tuple[str, ...]] = {}
        self._pinger = Pinger()
        self._stopping = False
        self._wake = os.eventfd(0, os.EFD_CLOEXEC | os.EFD_NONBLOCK)
        self._thread = threading.Thread(target=self._run, name="interfaces", daemon=True)

    def start(self) -> None:
        """Start the thread."""
        self._thread.start()

    def stop(self) -> None:
        """Stop the thread."""
        self._stopping = True
        with contextlib.suppress(OSError):
            os.eventfd_write(self._wake, 1)
        if self._thread.is_alive():
            self._thread.join(5)
        os.close(self._wake)

    def use_timing(self, lost_ms: int) -> None:
        """Set the time without a heartbeat after which a peer is unreachable at an address."""
        self._lost_ms = lost_ms

    def ping(self, targets: Mapping[int, tuple[str, ...]]) -> None:
        """Set the ping targets, by address position."""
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
        links_due_s, wait_s = 0.0, POLL_INTERVAL_S
        with changes, contextlib.closing(self._pinger):
            while not self._stopping:
                for fd in self._pinger.filenos():
                    poll.register(fd, select.POLLIN)
                ready = {fd for fd, _ in poll.poll(wait_s * 1000)}
                if changes.fileno() in ready:
                    rtnetlink.drain_changes(changes)
                    links_due_s = 0.0
                now_s = time.monotonic()
                if now_s >= links_due_s:
                    self._poll_links_together()
                    links_due_s = now_s + (MISSING_INTERVAL_S if self.missing or self._restarts else LINKS_INTERVAL_S)
                for fd in self._pinger.filenos():
                    with contextlib.suppress(KeyError):
                        poll.unregister(fd)
                self._pinger.step(self._sources(), now_s)
                if not self._stopping:
                    ages = self._ages()
                    self._report_changes(ages, now_s)
                    wait_s = self._wait_s(ages)

    def _wait_s(self, ages: Mapping[int, list[int]]) -> float:
        """Return the time until the next poll."""
        found = [age_ms for each in ages.values() for age_ms in each[: len(self._addresses)]]
        if self._targets or self.missing or not found or min(found) < 0:
            return POLL_INTERVAL_S
        return min(max(POLL_INTERVAL_S, (self._lost_ms - max(found) + 1) / 1000), QUIET_INTERVAL_S)

    def _poll_links_together(self) -> None:
        """Poll the links, and once more if only some have just failed."""
        working = [position for position, link in self._links.items() if not link.problem]
        self._poll_links()
        failed = [position for position in working if self._links[position].problem]
        if 0 < len(failed) < len(working):
            time.sleep(TOGETHER_S)
            self._poll_links()

    def _poll_links(self) -> None:
        try:
            links = {link.index: link for link in rtnetlink.links()}
            addresses = rtnetlink.own_addresses()
        except OSError as error:
            log.warning("interfaces.unknown", because=error.strerror)
            return
        for position, address in enumerate(self._addresses):
            status = self._link_status(position, address, links, addresses)
            if status is not None and not self._awaits_restart(position, status, links):
                self._links[position] = status

    def _awaits_restart(self, position: int, status: LinkStatus, links: Mapping[int, Link]) -> bool:
        """Return whether a new problem is withheld because the interface may only be restarting."""
        before, now_s = self._links.get(position), time.monotonic()
        if status.problem and before is not None and not before.problem:
            if any(link.name == before.adapter and link.may_be_restarting for link in links.values()):
                self._restarts.setdefault(position, now_s + rtnetlink.RESTART_S)
            if now_s < self._restarts.get(position, 0):
                return True
        self._restarts.pop(position, None)
        return False

    def _link_status(
        self, position: int, address: str, links: Mapping[int, Link], addresses: list[OwnAddress]
    ) -> LinkStatus | None:
        """Return the kernel's status of one address, or None if it has none."""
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
        problem = "" if link is not None and link.works else NoCarrier(adapter=name)
        if found.duplicate and not problem:
            problem = AddressTaken(address=address)
        return LinkStatus(prefix=found.prefix, adapter=name, problem=problem)

    def _missing_address_status(
        self, position: int, address: str, wanted: IPv4Address | IPv6Address, links: Mapping[int, Link]
    ) -> LinkStatus | None:
        """Return the status of an address that no NIC has."""
        before, nic_index, now_s = self._links.get(position), self._nic_indexes.pop(position, None), time.monotonic()
        if before is not None:
            if nic_index is None and before.problem:
                return before
            if not before.problem and any(link.name == before.adapter and link.works for link in links.values()):
                if nic_index is not None:
                    began_s = self._graces[position][0] if self._in_grace(position, now_s) else now_s
                    self._graces[position] = began_s, min(now_s + REMOVAL_GRACE_S, began_s + REMOVALS_GRACE_S)
                if self._in_grace(position, now_s):
                    return before
            self._graces.pop(position, None)
            problem: Fact = AddressRemoved(address=address, adapter=before.adapter)
        else:
            with contextlib.suppress(OSError):
                route = rtnetlink.route_to(wanted)
                if route is not None and route.local:
                    return None
            problem = AddressMissing(address=address)
        log.warning("address.missing", because=problem)
        return LinkStatus(
            prefix=before.prefix if before else 0, adapter=before.adapter if before else "", problem=problem
        )

    def _in_grace(self, position: int, now_s: float) -> bool:
        return position in self._graces and now_s < self._graces[position][1]

    @property
    def missing(self) -> tuple[str, ...]:
        """The addresses that the machine currently does not have. May be read from any thread."""
        return tuple(self._addresses[position] for position in sorted(set(self._links) - set(self._nic_indexes)))

    def _sources(self) -> dict[int, tuple[str, str, tuple[str, ...]]]:
        """Return the source address, interface and ping targets of each working link."""
        found = {}
        for position, targets in self._targets.items():
            link = self._links.get(position)
            if targets and position < len(self._addresses) and not (link is not None and link.problem):
                found[position] = (self._addresses[position], link.adapter if link is not None else "", targets)
        return found

    def _report_changes(self, peer_ages: Mapping[int, list[int]], now_s: float) -> None:
        links = dict(self._links)
        for position, targets in self._pinger.silent(now_s).items():
            link = links.get(position, LinkStatus())
            if not link.problem:
                problem = NoPingReply(targets=tuple(targets))
                links[position] = LinkStatus(prefix=link.prefix, adapter=link.adapter, problem=problem)
        reachable = frozenset(
            (NodeId(node), position)
            for node, ages in peer_ages.items()
            for position, age_ms in enumerate(ages[: len(self._addresses)])
            if 0 <= age_ms <= self._lost_ms
        )
        if self._last is not None:
            # No heartbeats arrive while the address is missing, which would also make the interface count as failed.
            reachable |= {
                each for each in self._last.reachable if self._in_grace(each[1], now_s) or each[1] in self._restarts
            }
        status = InterfacesChanged(links=links, reachable=reachable)
        if status != self._last:
            self._last = status
            self._notify(status)


def _is_on(found: OwnAddress, scope: str, links: Mapping[int, Link]) -> bool:
    """Return whether an address is on the interface that ``scope`` names or numbers. An empty scope matches any.

    Several interfaces can have the same link-local address.
    """
    link = links.get(found.index)
    return not scope or scope == str(found.index) or (link is not None and link.name == scope)
