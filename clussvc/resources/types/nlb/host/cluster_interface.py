"""The load-balanced network interface of a running NLB host: link state, virtual addresses and ARP responder."""

from __future__ import annotations

import contextlib
import selectors
from collections.abc import Callable
from pathlib import Path

from clussvc.model.errors import ClusterError
from clussvc.model.ids import ResourceId
from clussvc.nlb.config.parameters import ClusterParameters
from clussvc.nlb.mac import OperationMode, igmp_group
from clussvc.nlb.protocol.heartbeat import MTU_MIN
from clussvc.resources.types.nlb.nic import interface
from clussvc.resources.types.nlb.nic.arp_responder import ArpResponder
from clussvc.resources.types.nlb.nic.neighbours import solicit_neighbours
from clussvc.resources.types.nlb.nic.sysctl import acquire_settings, settings_for
from clussvc.system.net import rtnetlink
from clussvc.system.net.mtu import require_mtu
from clussvc.system.syscalls import boottime_ms

RENEW_INTERVAL_MS = int(interface.EXTENSION_INTERVAL_S * 1000)
SOLICIT_INTERVAL_MS = 1_000


class ClusterInterface:
    """Makes one interface answer for the cluster between :meth:`open` and :meth:`close`."""

    def __init__(
        self,
        name: str,
        cluster: ClusterParameters,
        *,
        selector: selectors.BaseSelector,
        directory: Path,
        resource: ResourceId,
    ) -> None:
        """Find the interface. Raises ClusterError if it is missing, unsuitable or down."""
        self._selector = selector
        self._directory = directory
        self._resource = resource
        self.link = interface.find_link(name, cluster.address.address, cluster.mode)
        self._known_links = frozenset((each.index, each.name) for each in rtnetlink.links())
        self.up = True
        self._announced = False
        self._answers = False
        self._solicit_ms: int | None = None
        """When the neighbours are asked next; None while no answer is awaited."""
        self.mtu_problem = ""
        self.renew_ms = 0
        """When the virtual addresses must be renewed next."""

    def open(self, cluster: ClusterParameters) -> None:
        """Join the cluster's groups, add its virtual addresses, and listen for requests for them."""
        mac, vips = cluster.link_address(), cluster.all_vips
        group = igmp_group(cluster.address.address) if cluster.mode is OperationMode.IGMP else None
        with contextlib.ExitStack() as undo:
            undo.enter_context(interface.memberships(self.link, mac, vips, group))
            interface.renew_addresses(vips)
            self.renew_ms = boottime_ms() + RENEW_INTERVAL_MS
            self._responder = ArpResponder(self.link, vips, mac)
            self._memberships = undo.pop_all()
        self._selector.register(
            self._responder, selectors.EVENT_READ, lambda: self._responder.serve(answer=self._answers)
        )
        if self._announced:
            self._responder.announce()

    def advertise(self, *, has_map: bool, isolated: bool) -> None:
        """Announce the virtual addresses and answer for them once the host has converged for the first time.

        Until then its MAC address may not be that of the serving hosts. An isolated host answers without announcing,
        because only a client's frame can show that it is the one that works.
        """
        if has_map and not self._announced:
            self._announced = True
            self._responder.announce()
        self._answers = self._announced or isolated

    def hears_neighbour(self, now: int, *, is_needed: bool) -> bool:
        """Ask the neighbours for their addresses while that is needed, and return whether any was heard since."""
        is_heard = self._responder.has_received and self._solicit_ms is not None
        self._responder.has_received = False
        if not is_needed:
            self._solicit_ms = None
        elif now >= (self._solicit_ms or 0):
            self._solicit_ms = now + SOLICIT_INTERVAL_MS
            solicit_neighbours(self.link.name)
        return is_needed and is_heard

    def close(self) -> None:
        """Stop answering and leave the groups. The virtual addresses stay until they are removed or expire."""
        self._selector.unregister(self._responder)
        self._responder.close()
        self._memberships.close()

    def reconfigure(self, old: ClusterParameters, new: ClusterParameters) -> None:
        """Apply a change of the virtual addresses, the MAC address or the mode, if there is one."""
        if (old.all_vips, old.link_address(), old.mode) != (new.all_vips, new.link_address(), new.mode):
            self.close()
            interface.remove_addresses(set(old.all_vips) - set(new.all_vips))
            self.open(new)

    def renew_addresses(self, cluster: ClusterParameters, now: int) -> str:
        """Renew the virtual addresses, or restore them after a long stall. Return the error, or an empty string."""
        self.renew_ms = now + RENEW_INTERVAL_MS
        try:
            interface.renew_addresses(cluster.all_vips)
        except OSError as error:
            return f"the virtual addresses cannot be renewed: {error.strerror}"
        return ""

    def refresh(self, cluster: ClusterParameters, link_changed: Callable[[bool], None]) -> str:
        """Read the links after the kernel has reported a change. Return an error to log, or an empty string."""
        links = rtnetlink.links()
        up = any(each.index == self.link.index and each.works for each in links)
        if up != self.up:
            self.up = up
            link_changed(up)
        self._check_mtu()
        known, self._known_links = self._known_links, frozenset((each.index, each.name) for each in links)
        if self._known_links - known:
            # A new interface may be on the same segment, and must not answer for the cluster either.
            try:
                acquire_settings(self._directory, self._resource, settings_for(self.link, links, cluster))
            except OSError as error:
                return f"The kernel settings of the network interfaces cannot be changed: {error.strerror}."
        return ""

    def _check_mtu(self) -> None:
        self.mtu_problem = ""
        try:
            with contextlib.suppress(OSError):
                require_mtu(self.link.name, MTU_MIN, "load balancing")
        except ClusterError as error:
            self.mtu_problem = error.message
