"""What the types of addresses have in common: an address that is on one node's interface while its group is there.

Online asks the network whether somebody has the address, adds it, and announces it so that neighbours and switches
send to this node at once. What is added is written down first, so that a later monitor can take it away. A link that
goes down is told by the kernel and is a failure in the same moment.

Network managers remove addresses that they did not configure. The resource then adds its address again and stays
online, provided that the node still holds its lease and no other host has taken the address.

When nobody is left who could remove the address, it goes away by itself (:mod:`clussvc.linux.kept_address`). A node
that takes over asks again until it is gone.

It gets the prefix of the subnet that the interface has, whatever was typed: with a shorter one the node would look for
hosts behind its routers on the segment, and with a longer one its own connections to neighbours would begin at the
address, and break when it moves.
"""

from __future__ import annotations

import contextlib
import ipaddress
import socket
import threading
import time
from abc import abstractmethod
from collections import deque
from collections.abc import Collection, Mapping, Sequence
from typing import Any, Final, Protocol

from clussvc.linux import rtnetlink
from clussvc.linux.cards import Place, place_for
from clussvc.linux.kept_address import LIFETIME_S, KeptAddress, check_peers_stay_reachable, find_place
from clussvc.linux.rtnetlink import Address, Link
from clussvc.model.errors import ClusterError
from clussvc.model.monitoring import PropertyValue
from clussvc.resources.type_info import Claim as Claimed
from clussvc.resources.type_info import PropertyInfo
from clussvc.resources.types.base import STILL_RUNNING, Resource, ResourceType, text_property
from clussvc.resources.types.interface_check import missing_interface
from clussvc.resources.types.trial import Trial

DUPLICATE_PAUSE_S: Final = 0.1
DUPLICATE_PATIENCE_S: Final = LIFETIME_S + 2.0
"""How long a duplicate is asked for again: the last owner's kernel removes it soon after its lifetime."""
RESTORES_MAX: Final = 20
RESTORES_PERIOD_S: Final = 60.0
"""An address that is removed more often within this period fails, so that its group can move."""
SUBNET_PATIENCE_S: Final = 2.0
SUBNET_POLL_S: Final = 0.02
"""How long a removed address waits for the node's own address in its subnet. If it came first it would become the
interface's primary address, and the node's own connections would break when it moves."""

NETWORK: Final = PropertyInfo(
    name="Network",
    kind="S",
    default="",
    doc="The network interface; empty: the one that has an address in the same subnet.",
)
DUPLICATE_CHECK: Final = PropertyInfo(
    name="DuplicateCheck",
    kind="D",
    default=1,
    maximum=1,
    doc="1: before the address is taken, ask the network whether somebody has it. 0: do not.",
)
CLAIMS: Final = (Claimed(kind="address", properties=("Address",)),)


class Announcer(Protocol):
    """Claims one address on one card."""

    def announce(self) -> None:
        """Tell all neighbours now, and again for some seconds. Raises OSError."""

    def end(self) -> None:
        """Claim it no more."""


class AddressType(ResourceType):
    """Private properties: Address, Network, DuplicateCheck, and the length of the prefix in words of the type's own."""

    how = 0
    """How the kernel is to add the address; see :mod:`clussvc.linux.rtnetlink`."""

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._held: KeptAddress | None = None
        self._link: Link | None = None
        self._claim: Announcer | None = None
        self._changes: socket.socket | None = None
        self._lock = threading.Lock()
        self._quiet = threading.Event()
        self._in_subnet = True
        self._restoring = threading.Lock()
        self._restored_s: deque[float] = deque(maxlen=RESTORES_MAX)

    # --- what differs ---------------------------------------------------------------------------------------------

    @abstractmethod
    def wanted(self) -> tuple[ipaddress.IPv4Address | ipaddress.IPv6Address, int]:
        """The address, and the length of the prefix that was typed."""

    @abstractmethod
    def find_holder(self, link: Link, own: Collection[bytes]) -> str:
        """The hardware address of another host that has the address; empty: nobody answered. Raises OSError."""

    @abstractmethod
    def claim_on(self, link: Link) -> Announcer:
        """Who announces the address there; nothing is announced yet."""

    def prepare(self, place: Place) -> None:
        """What the interface needs before it gets the address."""

    def settle(self) -> None:
        """Wait until programs can use the address that was added."""

    def links_seen(self, links: list[Link]) -> None:
        """All is well with the address, and the machine has these interfaces."""

    # --- entry points ---------------------------------------------------------------------------------------------

    @classmethod
    def check_config(cls, values: Mapping[str, PropertyValue], trial: Trial) -> Sequence[str]:
        """Whether this node has the interface that is named or, for a running resource, one in the address's subnet."""
        return missing_interface(trial, ("Network", "Address"), lambda: cls.ready(values))

    def find_running(self) -> str:
        """Whether an interface of this node has the address."""
        address = self.wanted()[0]
        for known in rtnetlink.own_addresses():
            if known.address == address:
                where = next((link.name for link in rtnetlink.links() if link.index == known.index), "an interface")
                return f"{address} is configured on {where}"
        return ""

    def online(self) -> None:
        """Check, add, announce."""
        address, typed = self.wanted()
        place = find_place(address, text_property(self.resource, "Network"), typed)
        check_peers_stay_reachable(address, place, self.resource.peer_addresses)
        link, self._in_subnet = place.link, place.in_subnet
        if place.prefix != typed:
            self.resource.log_information(
                f"{address} gets the prefix length {place.prefix}, as {link.name} has it, and not {typed}"
            )
        self._check_free(address, link)
        self.prepare(place)
        if link.speaks_arp:
            self._claim = self.claim_on(link)
        self._watch()
        self._add(Address(index=link.index, address=address, prefix=place.prefix), link)
        self.settle()
        if self._claim is not None:
            self._claim.announce()

    def offline(self) -> None:
        """Take the address away."""
        self._remove()

    def terminate(self) -> None:
        """Take the address away; it is the same work."""
        self._remove()

    def close(self) -> None:
        """Nothing is held after offline or terminate; this is for the case that neither came."""
        self._stop_watching()

    def looks_alive(self) -> bool:
        """Whether the address is there and the link works."""
        return self._polled() is None

    def is_alive(self) -> bool:
        """Whether the address is there and the link works; says why not."""
        trouble = self._polled()
        if trouble is not None:
            self.resource.log_error(trouble)
        return trouble is None

    def _polled(self) -> str | None:
        """Return the fault that a poll finds, and report it as the failure's reason.

        The handler of kernel events may have found the same fault without having reported it yet. The monitor keeps
        the first report of a run, so a poll must always give the reason itself.
        """
        trouble = self._trouble()
        if trouble is not None and not self._quiet.is_set():
            self.resource.failed(trouble)
        return trouble

    def network_healed(self) -> None:
        """Announce the address again, several times, to hosts that could not hear it before."""
        claim = self._claim
        if claim is not None:
            # A link that goes down meanwhile is reported by the kernel's event.
            with contextlib.suppress(OSError):
                claim.announce()

    @classmethod
    def clean(cls, record: Mapping[str, Any]) -> None:
        """Take away an address that a dead monitor had added."""
        link = next((link for link in rtnetlink.links() if link.name == record["interface"]), None)
        if link is not None:
            address = ipaddress.ip_address(record["address"])
            rtnetlink.delete_address(Address(index=link.index, address=address, prefix=int(record["prefix"])))

    # --- steps of online ------------------------------------------------------------------------------------------

    @property
    def asks_others(self) -> bool:
        """Whether the word of other hosts counts."""
        return self.resource.properties.get("DuplicateCheck") != 0

    def _check_free(self, address: ipaddress.IPv4Address | ipaddress.IPv6Address, link: Link) -> None:
        links = rtnetlink.links()
        for known in rtnetlink.own_addresses():
            if known.address == address:
                where = next((other.name for other in links if other.index == known.index), "an interface")
                # What was there first in its subnet is how the machine itself is reached.
                way_out = (
                    f"remove it there ('ip address delete {address}/{known.prefix} dev {where}'), and the cluster will"
                    " add it where the group is"
                    if known.secondary
                    else "if that is how the machine itself is reached, give the resource another address"
                )
                raise ClusterError(
                    "address-in-use",
                    f"{address} is configured on {where} of this node, not by this resource: {way_out}",
                )
        if link.speaks_arp and self.asks_others:
            own = {each.hardware for each in links}
            give_up_s = time.monotonic() + DUPLICATE_PATIENCE_S
            while holder := self.find_holder(link, own):
                if time.monotonic() < give_up_s and not self._quiet.wait(DUPLICATE_PAUSE_S):
                    continue
                raise ClusterError("address-in-use", _used_by(address, holder, link), retryable=True)

    def _add(self, wanted: Address, link: Link) -> None:
        with self._lock:
            self.resource.remember({"interface": link.name, "address": str(wanted.address), "prefix": wanted.prefix})
            self._link = link
            self._held = KeptAddress(wanted, self.how)
            try:
                self._held.add()
            except OSError as error:
                self._held = None
                self.resource.forget()
                raise ClusterError(
                    "address-not-added", f"{wanted.address} cannot be added to {link.name}: {error.strerror}"
                ) from error

    @property
    def card(self) -> int:
        """The number of the interface that has the address; 0: none."""
        held = self._held
        return held.address.index if held is not None else 0

    def lost_to(self, other: str, link: Link) -> None:
        """Another host, of that hardware address, insists on having the address."""
        held = self._held
        if held is not None and not self._quiet.is_set():
            self._stop_watching()
            self.resource.failed(_used_by(held.address.address, other, link))

    # --- the rest -------------------------------------------------------------------------------------------------

    def _remove(self) -> None:
        self._quiet.set()
        self._stop_watching()
        if self._claim is not None:
            self._claim.end()
        with self._lock:
            held = self._held
            if held is not None:
                try:
                    held.remove()
                except OSError as error:
                    # It is extended no more, so it goes away by itself soon.
                    message = f"{held.address.address} cannot be removed yet: {error.strerror}"
                    raise ClusterError(STILL_RUNNING, message) from error
                self._held = None
                self.resource.forget()

    def _trouble(self) -> str | None:
        """What is wrong; None: nothing, or nobody can say at this moment."""
        held = self._held
        if held is None:
            return "the address is not held"
        try:
            links, present = rtnetlink.links(), held.present
        except OSError as error:
            self.resource.log_warning(f"the system does not tell of its addresses: {error.strerror}")
            return None
        link = next((link for link in links if link.index == held.address.index), None)
        if link is None:
            return f"the network interface {self._link.name if self._link else held.address.index} is gone"
        if not link.works:
            return f"the network interface {link.name} is down or has lost its carrier"
        if not present:
            return self._restore(held, link, {each.hardware for each in links})
        self.links_seen(links)
        return None

    def _restore(self, held: KeptAddress, link: Link, own: Collection[bytes]) -> str | None:
        """Add the removed address again. Returns why that is not possible, or None."""
        address = held.address.address
        removed = f"{address} was removed from {link.name} by another program"
        with self._restoring:
            try:
                if held.present:
                    return None
                if len(self._restored_s) == RESTORES_MAX and time.monotonic() - self._restored_s[0] < RESTORES_PERIOD_S:
                    return f"{removed} more than {RESTORES_MAX} times in {RESTORES_PERIOD_S:.0f} s"
                self._await_subnet(address, link)
                if link.speaks_arp and self.asks_others and (holder := self.find_holder(link, own)):
                    return _used_by(address, holder, link)
                if not (self.resource.may_serve and held.restore()):
                    return f"{removed} or has expired, and this node may no longer add it"
            except OSError as error:
                return f"{removed}, and cannot be added again: {error.strerror}"
            self._restored_s.append(time.monotonic())
        self.network_healed()
        self.resource.report_event(
            f"{removed}, probably a network manager, and has been added again. To avoid the gap, tell the manager to"
            " keep foreign addresses (systemd-networkd: KeepConfiguration=yes)"
        )
        return None

    def _await_subnet(self, address: ipaddress.IPv4Address | ipaddress.IPv6Address, link: Link) -> None:
        give_up_s = time.monotonic() + SUBNET_PATIENCE_S
        while self._in_subnet and place_for(address, [link], rtnetlink.addresses(address.version)) is None:
            if time.monotonic() >= give_up_s or self._quiet.wait(SUBNET_POLL_S):
                return

    def _watch(self) -> None:
        # Opened before the address is added, so that no change is missed.
        changes = rtnetlink.open_changes(additions=False)
        self._changes = changes

        def changed() -> None:
            rtnetlink.drain_changes(changes)
            if self._held is None or self._quiet.is_set():
                return
            trouble = self._trouble()
            if trouble is not None and not self._quiet.is_set():
                self._stop_watching()
                self.resource.failed(trouble)

        self.resource.watch_fd(changes.fileno(), changed)

    def _stop_watching(self) -> None:
        changes, self._changes = self._changes, None
        if changes is not None:
            self.resource.unwatch_fd(changes.fileno())
            changes.close()


def _used_by(address: ipaddress.IPv4Address | ipaddress.IPv6Address, other: str, link: Link) -> str:
    return f"{address} is used by another host on {link.name} (hardware address {other})"
