"""Virtual IP address (VIP, floating IP, IP takeover, IP failover): the base class of IP Address and IPv6 Address.

The address is added to an interface as a secondary address (IP alias). The cluster decides the owner, so VRRP is not
used.

Online checks the network for a duplicate, adds the address, and announces it (gratuitous ARP or neighbour
advertisement) so that neighbours and switches send to this node at once. An undo record is written first, so that a
later monitor can remove the address. The kernel reports a lost carrier, which fails the resource within 50 ms,
unless the node is thereby cut off from all others and is about to suspend the group. An interface that is restarted
(ifdown and ifup) gets a few seconds to return.

Network managers remove addresses that they did not configure. The resource then adds its address again and stays
online, provided that the node still holds its lease and no other host has taken the address.

If no process is left to remove the address, it expires by itself (:mod:`clussvc.system.net.expiring_address`). A node
that takes over repeats the duplicate check until the address is gone.

A suspended address is removed from its interface, so it stays silent whatever happens to the monitor. Its sockets
survive that, and :mod:`clussvc.system.net.blackhole` keeps the kernel from disturbing their clients. A resume adds and
announces it without a duplicate check, because the replicated log proves that no other node has had it.

The address gets the prefix length of the interface's subnet, whatever was configured. With a shorter prefix the node
would look on the local segment for hosts that are behind its routers. With a longer one its own connections to
neighbours would use the address as their source, and break when it moves.

A host prefix (/32 or /128) is the exception: it adds no route, so it is used as configured and on any node. If routers
deliver it, there is no segment on which to check or announce it. With the property Provider, a cloud API
directs it to this node (:mod:`.cloud.keeper`).

ResetConnections is carried out by the cluster service (:mod:`clussvc.service.connections.worker`), because it also
involves the nodes on which the address is not online.
"""

from __future__ import annotations

import contextlib
import ipaddress
import socket
import threading
import time
from abc import abstractmethod
from collections import deque
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Any, ClassVar, Final, Protocol

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.resources.config_check import ConfigCheck
from clussvc.model.resources.resource_type import RESET_CONNECTIONS, ExclusiveClaim
from clussvc.model.resources.traits import Capability
from clussvc.plugin.types.base import STILL_RUNNING, Resource, ResourceType, text_property, values_of
from clussvc.plugin.types.config_check import Trial
from clussvc.plugin.types.type_info import PropertyInfo
from clussvc.resources.types.network.address_checks import address_verdicts
from clussvc.resources.types.network.cloud.keeper import AddressKeeper
from clussvc.resources.types.network.cloud.providers import change_problems
from clussvc.resources.types.network.cloud.settings import CLOUD_PROPERTIES, cloud_settings
from clussvc.resources.types.network.duplicate_check import CheckDuration
from clussvc.resources.types.network.interface_check import missing_interface
from clussvc.resources.types.network.probe_port import PROBE_PORT_PROPERTY, ProbePort, port_in
from clussvc.state.hooks.results import HostNeeds, OpenPort, Verdict
from clussvc.state.hooks.views import Change, NodeView, ResourceView
from clussvc.state.resources.addresses import address_of
from clussvc.system import cancellation
from clussvc.system.net import blackhole, netlink, rtnetlink, tcp_sockets
from clussvc.system.net.conflicts import LEFTOVER_S
from clussvc.system.net.expiring_address import ExpiringAddress, Loss
from clussvc.system.net.interface_choice import InterfaceChoice, choose_interface
from clussvc.system.net.interface_lookup import check_peers_stay_reachable, find_interface
from clussvc.system.net.rtnetlink import Address, Link
from clussvc.system.shared_read import SharedRead

DUPLICATE_PAUSE_S: Final = 0.1
ISOLATED_S: Final = 15.0
"""How long a lost link is tolerated on a node that it isolates. The lease usually ends long before."""
LINKS_FAIL_S: Final = 0.05
LINKS_RETURN_S: Final = 1.0
"""How far apart the links of a node may fail, and return, when it is cut off from all its networks."""
LINK_POLL_S: Final = 0.01
RESTART_POLL_S: Final = 0.1
RESTORES_MAX: Final = 20
RESTORES_PERIOD_S: Final = 60.0
"""The resource fails, so that its group can move, if its address is removed more than RESTORES_MAX times in this
period.
"""
SUBNET_TIMEOUT_S: Final = 2.0
SUBNET_POLL_S: Final = 0.02
"""Timeout and poll interval for restoring a removed address, which first waits for the node's own address in the
subnet.

If the virtual address were added first it would become the interface's primary address, and the node's own connections
would break when it moves.
"""
_all_links: Final = SharedRead(rtnetlink.links)
"""All addresses of a node learn of a link's change at the same time."""

SHARED_PROPERTIES: Final = (
    PropertyInfo(
        name="Network",
        kind="S",
        default="",
        doc="The name of a cluster network, such as Cluster Network 1, or of a network interface. If empty, the "
        "interface in the same subnet, or the one with the route to a host prefix.",
        refers_to="network",
    ),
    PropertyInfo(
        name="DuplicateCheck",
        kind="D",
        default=1,
        maximum=1,
        doc="1: check the network for a duplicate before adding the address. 0: do not.",
    ),
    PropertyInfo(
        name=RESET_CONNECTIONS,
        kind="D",
        maximum=1,
        doc="1: after a failover, reset the former owner's TCP connections (tickle ACKs). If unset or 0, clients time "
        "out.",
        reloadable=True,
        level=2,
    ),
    PROBE_PORT_PROPERTY,
    *CLOUD_PROPERTIES,
)
CLAIMS: Final = (ExclusiveClaim(kind="address", properties=("Address",)),)
CAPABILITIES: Final = (
    Capability.FLOATING_ADDRESS,
    Capability.INFRASTRUCTURE,
    Capability.QUICK_RELEASE,
    Capability.NEEDS_PEERS,
    Capability.CHECKED_PER_NODE,
)


class Announcer(Protocol):
    """Announces one address on one network interface."""

    def announce(self) -> None:
        """Announce the address to all neighbours now, and repeat that for some seconds. Raises OSError."""

    def end(self) -> None:
        """Stop announcing the address."""


class AddressType(ResourceType):
    """Base class of address types. Private properties: Address, Network, DuplicateCheck, and one for the
    prefix length.
    """

    suspends_first: ClassVar[bool] = True
    probes_in_service: ClassVar[bool] = True

    address_flags = 0
    """Flags with which the kernel adds the address; see :mod:`clussvc.system.net.rtnetlink`."""

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._held: ExpiringAddress | None = None
        self._withdrawn: ExpiringAddress | None = None
        """The address that a suspension has removed."""
        self._link: Link | None = None
        self._announcer: Announcer | None = None
        self._keeper: AddressKeeper | None = None
        self._probe_port: ProbePort | None = None
        self._changes: socket.socket | None = None
        self._changes_lock = threading.Lock()
        """Keeps ``_changes`` open while it is woken."""
        self._check = CheckDuration(resource)
        self._lock = threading.Lock()
        self._stopping = threading.Event()
        self._in_subnet = True
        self._uses_segment = True
        """Whether the address is checked for duplicates and announced to neighbours."""
        self._link_lost_s: float | None = None
        """When the link was first found down."""
        self._restart_until_s: float | None = None
        """Until when faults are put down to a restart of the interface."""
        self._restoring = threading.Lock()
        self._restored_s: deque[float] = deque(maxlen=RESTORES_MAX)

    # --- implemented by subclasses ------------------------------------------------------------------------------------

    @abstractmethod
    def configured_address(self) -> tuple[ipaddress.IPv4Address | ipaddress.IPv6Address, int]:
        """Return the configured address and prefix length."""

    @abstractmethod
    def find_duplicate(self, link: Link, own: Collection[bytes]) -> str:
        """Return the hardware address of another host that has the address; empty if none replies. Raises OSError."""

    @abstractmethod
    def make_announcer(self, link: Link) -> Announcer:
        """Create the announcer for this link. Nothing is announced yet."""

    def prepare(self, choice: InterfaceChoice) -> None:
        """Prepare the interface before the address is added."""

    def wait_until_usable(self) -> None:
        """Wait until programs can use the address that was added."""

    def on_links_checked(self, links: list[Link]) -> None:
        """Handle the node's current interfaces. Called at the start, and when they change while it is healthy."""

    # --- entry points ---------------------------------------------------------------------------------------------

    @classmethod
    def skips_config_check(cls, check: ConfigCheck) -> bool:
        """Return whether no interface has to be found yet."""
        return not check.needs_interface("Network", "Provider")

    @classmethod
    def ready_calls_api(cls, values: Mapping[str, PropertyValue]) -> bool:
        """Return whether a cloud API moves the address."""
        return bool(values.get("Provider"))

    @classmethod
    def check_config(cls, values: Mapping[str, PropertyValue], trial: Trial) -> Sequence[str]:
        """Check that this node has the named interface or, for a running resource, one in the address's subnet, and
        that a cloud provider could move the address here.
        """
        missing = missing_interface(trial, ("Network", "Address"), lambda: cls.ready({**values, "Provider": ""}))
        return missing or change_problems(values, trial.changed)

    def find_running(self) -> str:
        """Report an interface of this node that has the address."""
        address = self.configured_address()[0]
        known = rtnetlink.find_address(address)
        return f"{address} is configured on {_interface_name(known.index)}" if known is not None else ""

    @classmethod
    def check_change(cls, change: Change) -> Iterable[Verdict]:
        """Compare the address with those of the cluster, and with its subnets."""
        return address_verdicts(change)

    @classmethod
    def host_needs(cls, resource: ResourceView, node: NodeView) -> HostNeeds:
        """Name the probe port at the floating address and at the node's own, because load balancers use either."""
        address = address_of(resource)
        own = [text for text in node.addresses if address and (":" in text) == (address.version == 6)]
        addresses = (*resource.claimed("address"), *own[:1])
        return HostNeeds(
            ports=(OpenPort(resource.number("ProbePort"), "tcp", addresses, f"probe port of {resource.name}"),)
        )

    def online(self) -> None:
        """Check for a duplicate, add the address, and announce it."""
        address, configured_prefix = self.configured_address()
        choice = find_interface(address, text_property(self.resource, "Network"), configured_prefix)
        check_peers_stay_reachable(address, choice, self.resource.peer_addresses)
        link, self._in_subnet = choice.link, choice.in_subnet
        values = values_of(self.resource)
        if port := port_in(values):
            self._probe_port = ProbePort(self.resource, port, address.version)
        # A host prefix with a probe port belongs to the load balancer, which may answer ARP for it.
        is_balanced = port and choice.prefix == address.max_prefixlen
        self._uses_segment = link.uses_arp and choice.on_segment and not is_balanced
        if choice.prefix != configured_prefix:
            self.resource.log_information(
                f"{address} uses the prefix length {choice.prefix} of {link.name} instead of {configured_prefix}"
            )
        links = _all_links()
        self._check_free(address, link, {other.hardware for other in links})
        self.prepare(choice)
        if self._uses_segment:
            self._announcer = self.make_announcer(link)
        if values.get(RESET_CONNECTIONS):
            self._discard_old_sockets(address)
        self._watch()
        self._add(Address(index=link.index, address=address, prefix=choice.prefix), link)
        self.wait_until_usable()
        if self._announcer is not None:
            self._announcer.announce()
        self.on_links_checked(links)
        settings = cloud_settings(values)
        if settings.provider:
            keeper = self._keeper = AddressKeeper(self.resource, settings)
            keeper.take()

    def _discard_old_sockets(self, address: ipaddress.IPv4Address | ipaddress.IPv6Address) -> None:
        """Discard what is left from this node's last time as the owner.

        An NFS client reconnects from the same port. An old socket would acknowledge its segments instead of resetting
        the connection that it had with the other owner.
        """
        try:
            tcp_sockets.discard_closed(address)
        except OSError as error:
            self.resource.log_warning(
                f"old sockets of {address} cannot be discarded ({error.strerror}), so some NFS clients may hang for"
                " minutes; the kernel needs CONFIG_INET_DIAG_DESTROY and version 6.0 or later"
            )

    def offline(self) -> None:
        """Remove the address."""
        self._remove()

    def terminate(self) -> None:
        """Remove the address, as ``offline`` does."""
        self._remove()

    @classmethod
    def suspension_obstacle(cls, values: Mapping[str, PropertyValue]) -> str:
        """Return "": every address can be suspended."""
        return ""

    def suspend(self) -> None:
        """Remove the address, but keep its connections."""
        self._stop_activity()
        with self._lock:
            held, link = self._held, self._link
            if held is None or link is None:
                raise ClusterError("not-suspended", "the address is not configured")
            self.resource.remember({**_undo_record(held.address, link), "suspended": True})
            self._withdrawn = held
            try:
                blackhole.add_rules(held.address.address, link.name)
                held.remove()
            except OSError as error:
                raise ClusterError(
                    "not-suspended", f"{held.address.address} cannot be silenced: {error.strerror}"
                ) from error
            self._held = None

    def resume(self) -> None:
        """Add the address again, and announce it."""
        self._await_link()
        with self._lock:
            withdrawn = self._withdrawn
            if withdrawn is None or not self.resource.may_serve:
                raise ClusterError("not-permitted", "the address is being removed")
            address = withdrawn.address.address
            link = rtnetlink.link_at(withdrawn.address.index)
            if link is None or self._link is None or not link.works:
                raise ClusterError("link-down", f"the network interface of {address} is down", retryable=True)
            self._stopping.clear()
            self._announcer = self.make_announcer(link) if self._uses_segment else None
            self._watch()
            successor = withdrawn.successor()
            successor.add()
            self._held = successor
        # IPv6 installs the local route in the background. Until then the rules must drop what arrives.
        self.resource.wait_until(lambda: (route := rtnetlink.route_to(address)) and route.local, every_ms=1)
        with self._lock:
            blackhole.delete_rules(address, self._link.name)
            self._withdrawn = None
            self.resource.remember(_undo_record(withdrawn.address, self._link))
            if self._probe_port is not None and not self._stopping.is_set():
                self._probe_port.resume()
        self.network_healed()

    def _await_link(self) -> None:
        """Give the link a moment to return, since the node may have rejoined through another one."""
        deadline_s = time.monotonic() + LINKS_RETURN_S
        while self._link is not None and self.resource.may_serve and time.monotonic() < deadline_s:
            if _link_works(self._link.index):
                return
            cancellation.sleep(LINK_POLL_S)

    def set_group_serves(self, serves: bool) -> None:
        """Open or close the probe port."""
        if self._probe_port is not None:
            self._probe_port.set_serving(serves)

    def close(self) -> None:
        """Stop watching the interface, in case neither ``offline`` nor ``terminate`` was called."""
        self._stop_watching()
        self._close_probe_port()
        self._stop_keeper()

    def looks_alive(self) -> bool:
        """Return whether the address is present and the link is up."""
        return self._poll() is None

    def is_alive(self) -> bool:
        """Check as ``looks_alive`` does, and log the fault."""
        fault = self._poll()
        if fault is not None:
            self.resource.log_error(fault)
        return fault is None

    def _poll(self) -> str | None:
        """Return the fault that a poll finds, and report it as the failure's reason.

        The handler of kernel events may have found the same fault without having reported it yet. The monitor keeps
        the first report of a run, so a poll must always give the reason itself.
        """
        fault = None if self._is_undisturbed() else self._find_fault()
        fault = fault or (self._probe_port.fault if self._probe_port else None)
        if fault is not None and not self._stopping.is_set():
            self.resource.failed(fault)
        return fault

    def network_healed(self) -> None:
        """Announce the address again, several times, for hosts that were unreachable before."""
        if (keeper := self._keeper) is not None:
            keeper.check_soon()
        claim = self._announcer
        if claim is not None:
            # A link that goes down meanwhile is reported by the kernel's event.
            with contextlib.suppress(OSError):
                claim.announce()

    @classmethod
    def clean(cls, record: Mapping[str, Any]) -> None:
        """Remove an address that a dead monitor added, and the rules of its suspension."""
        address = ipaddress.ip_address(record["address"])
        link = next((link for link in rtnetlink.links() if link.name == record["interface"]), None)
        if link is not None:
            rtnetlink.delete_address(Address(index=link.index, address=address, prefix=int(record["prefix"])))
        if record.get("suspended"):
            _discard_connections(address, record["interface"])

    # --- steps of online ------------------------------------------------------------------------------------------

    @property
    def checks_duplicates(self) -> bool:
        """Whether duplicate address detection is enabled and possible."""
        return self._uses_segment and self.resource.properties.get("DuplicateCheck") != 0

    def _check_free(
        self, address: ipaddress.IPv4Address | ipaddress.IPv6Address, link: Link, own: Collection[bytes]
    ) -> None:
        if (known := rtnetlink.find_address(address)) is not None:
            where = _interface_name(known.index)
            # The first address in a subnet is the node's own.
            remedy = (
                f"remove it there ('ip address delete {address}/{known.prefix} dev {where}'), and the cluster will"
                " add it where the group is"
                if known.secondary
                else "if that is the node's own address, give the resource another address"
            )
            raise ClusterError(
                "address-in-use", f"{address} is configured on {where} of this node, not by this resource: {remedy}"
            )
        if self.checks_duplicates:
            deadline_s = time.monotonic() + LEFTOVER_S
            while holder := self.find_duplicate(link, own):
                if time.monotonic() < deadline_s and not self._stopping.wait(DUPLICATE_PAUSE_S):
                    continue
                raise ClusterError("address-in-use", _conflict_message(address, holder, link), retryable=True)

    def _add(self, wanted: Address, link: Link) -> None:
        with self._lock:
            self.resource.remember(_undo_record(wanted, link))
            self._link = link
            self._held = ExpiringAddress(wanted, self.address_flags, self._wake_watch)
            try:
                self._held.add()
            except OSError as error:
                self._held = None
                self.resource.forget()
                raise ClusterError(
                    "address-not-added", f"{wanted.address} cannot be added to {link.name}: {error.strerror}"
                ) from error

    @property
    def interface_index(self) -> int:
        """The index of the interface that has the address, or 0."""
        held = self._held
        return held.address.index if held is not None else 0

    def on_conflict(self, other: str, link: Link) -> None:
        """Fail the resource because the host with hardware address ``other`` keeps claiming the address."""
        held = self._held
        if held is not None and not self._stopping.is_set():
            self._stop_watching()
            self.resource.failed(_conflict_message(held.address.address, other, link))

    # --- removal and monitoring ---------------------------------------------------------------------------------------

    def _stop_activity(self) -> None:
        self._stopping.set()
        self._close_probe_port()
        self._stop_watching()
        if self._announcer is not None:
            self._announcer.end()

    def _close_probe_port(self) -> None:
        if self._probe_port is not None:
            self._probe_port.pause()

    def _stop_keeper(self) -> None:
        keeper, self._keeper = self._keeper, None
        if keeper is not None:
            keeper.stop()

    def _remove(self) -> None:
        self._stop_keeper()
        self._stop_activity()
        with self._lock:
            self._stop_activity()  # A resume may have held the lock.
            held = self._held or self._withdrawn
            if held is not None:
                try:
                    if held is self._held:
                        held.remove()
                    if self._withdrawn is not None and self._link is not None:
                        _discard_connections(held.address.address, self._link.name)
                except OSError as error:
                    # Its lifetime is no longer renewed, so the address expires soon.
                    message = f"{held.address.address} cannot be removed yet: {error.strerror}"
                    raise ClusterError(STILL_RUNNING, message) from error
                self._held = self._withdrawn = None
                self.resource.forget()

    def _is_undisturbed(self) -> bool:
        """Return whether the address is present, its link works, and no earlier fault has yet to be followed up."""
        held = self._held
        if held is None or held.loss or self._link_lost_s is not None or self._restart_until_s is not None:
            return False
        try:
            return _link_works(held.address.index)
        except OSError:
            return False

    def _find_fault(self) -> str | None:
        """Return the fault, or None if there is none or the kernel cannot be queried now."""
        held = self._held
        if held is None:
            return "the address is not configured"
        try:
            links, present = _all_links(), held.loss is None
        except OSError as error:
            self.resource.log_warning(f"cannot query the node's interfaces: {error.strerror}")
            return None
        link = next((link for link in links if link.index == held.address.index), None)
        if link is None:
            return f"the network interface {self._link.name if self._link else held.address.index} is gone"
        if not link.works:
            restarts = link.may_be_restarting or not present or self._restart_until_s is not None
            awaited = restarts and self._awaits_restart()
            patience_s = LINKS_FAIL_S if self._link_lost_s is None else LINKS_RETURN_S
            waits = self._outlasts_link_loss(links) or awaited or self._other_links_follow(link.index, patience_s)
            return None if waits else f"the network interface {link.name} is down or has lost its carrier"
        if self._link_lost_s is not None:
            self._link_lost_s = None
            self.network_healed()
        if not present:
            fault = self._restore(held, link, {each.hardware for each in links})
            # Without a lease the address is about to be suspended or terminated. It expires during a long stall.
            return fault if held is self._held and self.resource.may_serve else None
        self._restart_until_s = None
        self.on_links_checked(links)
        return None

    def _awaits_restart(self) -> bool:
        """Begin or continue to wait for a restart of the interface. Return False once that has taken too long."""
        now_s, limit_s = time.monotonic(), min(rtnetlink.RESTART_S, self.resource.pending_timeout_ms / 2000)
        until_s = self._restart_until_s = self._restart_until_s or now_s + limit_s
        return now_s < until_s

    def _other_links_follow(self, index: int, limit_s: float) -> bool:
        """Wait briefly until this link works like the others, or they fail like it. Return whether that happened."""
        deadline_s = time.monotonic() + limit_s
        while self.resource.peer_addresses and time.monotonic() < deadline_s:
            if self._stopping.wait(LINK_POLL_S):
                return True
            with contextlib.suppress(OSError):
                links = _all_links()
                if any(link.index == index and link.works for link in links) or self._outlasts_link_loss(links):
                    return True
        return False

    def _outlasts_link_loss(self, links: list[Link]) -> bool:
        """Return whether to wait for the link, because the node cannot reach any other node either.

        Nothing could move the group sooner than the end of the lease, which suspends it. A failure would only restart
        its servers, for example whenever the switch restarts.
        """
        now_s = time.monotonic()
        self._link_lost_s = now_s if self._link_lost_s is None else self._link_lost_s
        peers = [address for _, address in self.resource.peer_addresses]
        return bool(peers) and now_s - self._link_lost_s < ISOLATED_S and not rtnetlink.any_reachable(peers, links)

    def _restore(self, held: ExpiringAddress, link: Link, own: Collection[bytes]) -> str | None:
        """Add the lost address again. Return why that is not possible, or None."""
        address = held.address.address
        with self._restoring:
            if held.loss is None or not self.resource.may_serve:
                return None
            has_expired = held.loss is Loss.EXPIRED
            expired = f"{address} expired while this node was stalled"
            lost = expired if has_expired else f"{address} was removed from {link.name} by another program"
            if not has_expired and self._is_removed_too_often():
                return f"{lost} more than {RESTORES_MAX} times in {RESTORES_PERIOD_S:.0f} s"
            try:
                self._await_subnet(address, link)
                if not _link_works(link.index):
                    return None  # The kernel's event about the link follows.
                if self.checks_duplicates and (holder := self.find_duplicate(link, own)):
                    return _conflict_message(address, holder, link)
                with self._lock:
                    if held is not self._held or self._stopping.is_set() or not self.resource.may_serve:
                        return None
                    was_added = held.restore()
            except OSError as error:
                return None if self._awaits_restart() else f"{lost}, and cannot be added again: {error.strerror}"
            if not has_expired:
                self._restored_s.append(time.monotonic())
            self._restart_until_s = None
        self.network_healed()
        if has_expired:
            self.resource.log_warning(f"{lost}, and has been added again")
        elif was_added:
            self.resource.report_event(
                f"{lost}, probably a network manager, and has been added again. To avoid the outage, configure the "
                "manager to keep foreign addresses (systemd-networkd: KeepConfiguration=yes)"
            )
        return None

    def _is_removed_too_often(self) -> bool:
        return len(self._restored_s) == RESTORES_MAX and time.monotonic() - self._restored_s[0] < RESTORES_PERIOD_S

    def _await_subnet(self, address: ipaddress.IPv4Address | ipaddress.IPv6Address, link: Link) -> None:
        deadline_s = time.monotonic() + SUBNET_TIMEOUT_S
        while self._in_subnet:
            if choose_interface(address, [link], rtnetlink.subnets(address.version)):
                return
            if time.monotonic() >= deadline_s or self._stopping.wait(SUBNET_POLL_S):
                return

    def _watch(self) -> None:
        self._link_lost_s = self._restart_until_s = None
        # Opened before the address is added, so that no change is missed.
        changes = rtnetlink.open_link_changes()
        self._changes = changes

        def changed() -> None:
            rtnetlink.drain_changes(changes)
            if self._held is None or self._stopping.is_set():
                return
            fault = self._find_fault()
            # No event marks the end of the time for a restart.
            until_s = self._restart_until_s or 0
            while fault is None and self._restart_until_s and time.monotonic() < until_s:
                if self._stopping.wait(RESTART_POLL_S) or self._changes is not changes:
                    return
                fault = self._find_fault()
            if fault is not None and not self._stopping.is_set():
                self._stop_watching()
                self.resource.failed(fault)

        self.resource.watch_fd(changes.fileno(), changed)

    def _wake_watch(self) -> None:
        """Have the handler of link changes examine the address. If that fails, the next poll does."""
        with self._changes_lock, contextlib.suppress(OSError):
            if self._changes is not None:
                netlink.wake(self._changes)

    def _stop_watching(self) -> None:
        with self._changes_lock:
            changes, self._changes = self._changes, None
        if changes is not None:
            self.resource.unwatch_fd(changes.fileno())
            changes.close()


def _link_works(index: int) -> bool:
    link = rtnetlink.link_at(index)
    return link is not None and link.works


def _interface_name(index: int) -> str:
    link = rtnetlink.link_at(index)
    return link.name if link is not None else "an interface"


def _undo_record(address: Address, link: Link) -> dict[str, Any]:
    return {"interface": link.name, "address": str(address.address), "prefix": address.prefix}


def _discard_connections(address: ipaddress.IPv4Address | ipaddress.IPv6Address, interface: str) -> None:
    """End a suspension without sending anything from the address. Raises OSError."""
    blackhole.abort_connections(address)
    blackhole.delete_rules(address, interface)


def _conflict_message(address: ipaddress.IPv4Address | ipaddress.IPv6Address, other: str, link: Link) -> str:
    return (
        f"{address} is used by another host on {link.name} (hardware address {other}): remove it there, or set"
        " DuplicateCheck=0 if a switch or router answers for it"
    )
