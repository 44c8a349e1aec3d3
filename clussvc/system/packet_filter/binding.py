"""Python interface to the eBPF packet filter of one interface: load a table, attach it, and query it.

:class:`XdpFilter` runs in the kernel and is used in this order::

    filter = XdpFilter(hook)             # loaded into the kernel, not yet attached
    filter.load(table)                   # on every change; replaces the table atomically
    filter.attach("eth0")                # from now on it filters every frame that eth0 receives
    ...
    filter.close()                       # detaches it and frees everything

The filter lives only as long as its object: the kernel detaches it when the process exits for any reason. Hosts that
keep their own MAC address (unicast without masking, multicast, IGMP) then accept no cluster traffic, because frames for
the cluster's MAC address are not addressed to them.

The filter needs no iptables or nftables rules. It only accepts or drops incoming frames, and replies go straight to the
client (direct server return).
"""

from __future__ import annotations

import errno
import socket
import time
from collections.abc import Mapping, Sequence
from dataclasses import replace
from ipaddress import IPv4Address, IPv6Address
from typing import TYPE_CHECKING, Final

from clussvc.model.errors import ClusterError
from clussvc.nlb.config.port_rule import Affinity, FilteringMode, PortRule
from clussvc.nlb.mac import Address
from clussvc.nlb.packets.filter_table import (
    DEFAULT_RULE,
    FilterTable,
    Flow,
    FlowState,
    FrameDecision,
    FrameVerdict,
    Reason,
    RuleBuckets,
)
from clussvc.nlb.packets.rule_counters import DEFAULT_TITLE, Packets, RuleCounters
from clussvc.nlb.packets.synthetic_frames import PacketQuery
from clussvc.system.native import NLB_REASONS, NlbFlows, NlbProgram, NlbTable
from clussvc.system.net import rtnetlink
from clussvc.system.net.tickle import tracks_connections
from clussvc.system.packet_filter import netlink
from clussvc.system.packet_filter.hook import (
    AttachedProgram,
    Hook,
    attached_filters,
    attached_programs,
    best_hook,
    program_name,
)
from clussvc.system.syscalls import boottime_ms

if TYPE_CHECKING:
    from clussvc.system.native import NlbFlowTuple

FLOWS_DEFAULT: Final = 65_536
"""Number of connections that a filter tracks, at 128 bytes of kernel memory each. The default of Microsoft NLB, 262144
(``MaxConnectionDescriptors``), can be requested.
"""
FLOWS_MAX: Final = 1_048_576
"""Maximum number of tracked connections, which is the limit of Microsoft NLB."""

_WAYS: Final = 16
"""Entries per set of the C core's set-associative flow table. A full set evicts its oldest entry."""
_SLOTS_PER_FLOW: Final = 2
"""Table entries per tracked connection. With this headroom, only about one set in 120 is full when the filter tracks
its nominal number of connections.
"""

_VERDICTS: Final = (FrameVerdict.PASS, FrameVerdict.ACCEPT, FrameVerdict.DROP)
_REASONS: Final = tuple(Reason(word) for word in NLB_REASONS)
_STATES: Final = (
    FlowState.UNKNOWN,
    FlowState.OPENING,
    FlowState.OPEN,
    FlowState.CLOSING,
    FlowState.FRAGMENT_ACCEPTED,
    FlowState.FRAGMENT_DROPPED,
)
_MODES: Final = {FilteringMode.MULTIPLE: 0, FilteringMode.SINGLE: 1, FilteringMode.DISABLED: 2}
_AFFINITIES: Final = {Affinity.NONE: 0, Affinity.SINGLE: 1, Affinity.NETWORK: 2}
_DIRTY, _KEPT = 0x80, 0x40
_FILTER_ICMP, _REVERSE, _TRANSIT, _REWRITE = 1, 2, 4, 8
_NO_RULE: Final = 255
_OPEN_TABLE, _FRAGMENTS_TABLE = 1, 2
_MAPPED: Final = bytes(10) + b"\xff\xff"

TCP, UDP, GRE, ESP = 6, 17, 47, 50
"""IP protocol numbers for :meth:`XdpFilter.explain` and :class:`Flow`. ESP represents a whole IPsec session."""


def address_bytes(address: Address) -> bytes:
    """Return an address in the filter's 16-byte format, with IPv4 addresses mapped into IPv6."""
    return address.packed if address.version == 6 else _MAPPED + address.packed


def bytes_address(packed: bytes) -> Address:
    """Return the address encoded in 16 bytes."""
    return IPv4Address(packed[12:]) if packed.startswith(_MAPPED) else IPv6Address(packed)


def _cells(table: FilterTable, buckets: RuleBuckets) -> bytes:
    """Encode the owner and flags of each bucket as one byte."""
    cells = bytearray(buckets.owners)
    for bucket, owner in enumerate(buckets.owners):
        if owner == table.host:
            if bucket in buckets.dirty:
                cells[bucket] |= _DIRTY
        elif buckets.kept is None or bucket in buckets.kept:
            cells[bucket] |= _KEPT
    return bytes(cells)


def _require_valid(table: FilterTable) -> None:
    problems = table.validate()
    if problems:
        raise ClusterError("filter-table-invalid", " ".join(problems))


def build(
    table: FilterTable, *, tick_ms: float = 1.0, open_sets: int = 1, counters: RuleCounters | None = None
) -> NlbTable:
    """Convert a table to the C core's format. Raises ClusterError(``filter-table-invalid``) with all its problems.

    - ``tick_ms``: the length of one tick of the clock that will be used with the table.
    - ``open_sets``: the number of sets in the kernel's table of open connections, a power of two. Kernel only.
    - ``counters``: the rules' counters. With None all rules share one, for uses that do not count per rule.
    """
    _require_valid(table)
    times = table.times
    in_order = (times.opening_ms, times.idle_ms, times.closing_ms, times.gre_ms, times.ipsec_ms, times.fragment_ms)
    ticks = tuple(max(1, round(time_ms / tick_ms)) for time_ms in (*in_order, times.touch_ms))
    flags = _FILTER_ICMP * table.filter_icmp | _REVERSE * table.reverse | _TRANSIT * table.transit
    try:
        return NlbTable(
            generation=table.generation,
            seed=table.seed,
            buckets=table.buckets,
            host=table.host,
            state=int(table.running),
            flags=flags | _REWRITE * (table.own_mac is not None),
            cluster_mac=table.cluster_mac,
            own_mac=table.own_mac or bytes(6),
            times_ticks=ticks,
            virtual=tuple(address_bytes(address) for address in table.vips),
            dedicated=tuple(address_bytes(address) for address in table.dedicated),
            rules=tuple(
                (
                    None if rule.vip is None else address_bytes(rule.vip),
                    rule.start_port,
                    rule.end_port,
                    rule.protocol.number,
                    _MODES[rule.mode],
                    _AFFINITIES[rule.affinity],
                    int(buckets.cut),
                    counters.counter_of(rule.title) if counters is not None else 0,
                    _cells(table, buckets),
                )
                for rule, buckets in zip(table.rules, table.rule_buckets, strict=True)
            ),
            default_cells=_cells(table, table.default),
            default_flags=int(table.default.cut),
            default_counter=counters.counter_of(DEFAULT_TITLE) if counters is not None else 0,
            open_sets=open_sets,
        )
    except ValueError as error:
        raise ClusterError("filter-table-invalid", f"The packet filter refuses the table: {error}.") from error


def _decision(values: tuple[int, int, int, int, int, int, int, int]) -> FrameDecision:
    verdict, reason, slot, owner, bucket, rewrite, known, _ = values
    placed = slot != _NO_RULE
    return FrameDecision(
        verdict=_VERDICTS[verdict],
        reason=_REASONS[reason],
        rule=slot if placed else None,
        bucket=bucket if placed else None,
        owner=owner if placed else None,
        known=_STATES[known],
        rewrite=bool(rewrite),
    )


def decide(table: FilterTable, frame: bytes) -> FrameDecision:
    """Return the decision for an Ethernet frame, made in this process and without any tracked flows."""
    return _decision(build(table).decide(frame, None, 0))


def _flow(entry: NlbFlowTuple, now_ticks: int, tick_ms: float) -> Flow:
    _, client, client_port, server, server_port, protocol, state, seen = entry
    return Flow(
        client=bytes_address(client),
        client_port=client_port,
        server=bytes_address(server),
        server_port=server_port,
        protocol=protocol,
        state=_STATES[state],
        idle_ms=round(max(0, now_ticks - seen) * tick_ms),
    )


def _occupied(counts: Mapping[tuple[int, int], int]) -> Mapping[int, frozenset[int]]:
    found: dict[int, set[int]] = {}
    for rule, bucket in counts:
        found.setdefault(rule, set()).add(bucket)
    return {rule: frozenset(buckets) for rule, buckets in found.items()}


def hook_for(index: int) -> Hook:
    """Return the fastest hook that is known to work on an interface. Raises ClusterError(``filter-unavailable``)."""
    with _kernel_errors("choose a hook for the packet filter"):
        return best_hook(index)


class XdpFilter:
    """The kernel filter of one interface. It must be used by one thread only.

    Every method may raise ClusterError with one of these codes:

    - ``filter-unavailable``: the kernel does not support or permit the operation. The message names what is missing.
    - ``interface-covered``: an interface stacked on this one has an XDP program.
    - ``interface-taken``: the interface has another cluster's filter, or a program that occupies the XDP hook.
    - ``filter-table-invalid``, ``interface-missing``, ``filter-closed``.
    """

    def __init__(self, hook: Hook, *, flows_max: int = FLOWS_DEFAULT) -> None:
        """Load the hook's program. It tracks ``flows_max`` connections (1024..1048576) and evicts the oldest."""
        if not 1024 <= flows_max <= FLOWS_MAX:
            raise ClusterError("filter-unavailable", f"The filter can track 1024 to {FLOWS_MAX} connections.")
        self.hook = hook
        self._table: FilterTable | None = None
        self._built: NlbTable | None = None
        self._counters = RuleCounters()
        self._interface = ""
        self._closed = False
        self._may_have_flows = False
        self._next_cleanup_s = 0.0
        self._local_servers: set[tuple[bytes, int]] = set()
        """The addresses and ports whose connections are known to end on this machine."""
        self.open_connections = 0
        self.closing_connections = 0
        """The connections that :meth:`occupied` last counted, before and after the client's FIN."""
        """The number of connections that :meth:`occupied` found last."""
        # The resolution of the coarse clock is the length of a kernel tick.
        self._tick_ms = time.clock_getres(_CLOCK_MONOTONIC_COARSE) * 1000
        self._open_sets = 1 << (-(-_SLOTS_PER_FLOW * flows_max // _WAYS) - 1).bit_length()
        with _kernel_errors("load the packet filter"):
            self._program = NlbProgram(self._open_sets, hook.value)

    def load(self, table: FilterTable, *, keep_flows: bool = False) -> None:
        """Replace the table atomically. Each frame sees either the old or the new table, and only the new one once this
        returns.

        A table that is not running discards the tracked flows, unless ``keep_flows`` is set. Where ``RuleBuckets.kept``
        is None, it is derived from the buckets that this host owned before and the flows that the filter tracks.
        """
        self._require_open()
        _require_valid(table)
        completed = self._complete(table)
        counters = self._counters.with_rules((*(rule.title for rule in table.rules), DEFAULT_TITLE), self._counted())
        built = build(completed, tick_ms=self._tick_ms, open_sets=self._open_sets, counters=counters)
        with _kernel_errors("load a table of the packet filter"):
            self._program.load(built)
            if not table.running and not keep_flows:
                self._program.forget_flows()
        self._may_have_flows = table.running or (keep_flows and self._may_have_flows)
        self._table, self._built, self._counters = completed, built, counters

    def keep_until(self, boot_time_ms: int | None) -> None:
        """Set the deadman timer, which protects against a stalled host process.

        Cluster traffic is accepted until this CLOCK_BOOTTIME time, and then dropped as ``stopped`` unless this is
        called again. None means no deadline, as before the first call. The deadline is accurate to one kernel tick.
        Time during which the machine is suspended does not count.
        """
        self._require_open()
        with _kernel_errors("set the packet filter's deadman"):
            if boot_time_ms is None:
                self._program.keep_until(2**64 - 1)
                return
            left_ms = max(0, boot_time_ms - boottime_ms())
            self._program.keep_until(NlbProgram.ticks() + int(left_ms / self._tick_ms))

    def attach(self, interface: str) -> None:
        """Start filtering the frames that the interface receives. A table must be loaded.

        Native XDP is refused on a veth pair if MAC addresses are rewritten, whether unicast or multicast: the pair
        classifies a frame's destination before the program runs, so TCP would discard every accepted frame.
        """
        self._require_open()
        assert self._table is not None, "attached before a table was loaded"
        try:
            index = socket.if_nametoindex(interface)
        except OSError as error:
            raise ClusterError(
                "interface-missing", f"There is no interface {interface} on this host; 'ip link' lists the interfaces."
            ) from error
        if self.hook is Hook.NATIVE_XDP and self._table.own_mac is not None:
            with _kernel_errors(f"query the type of {interface}"):
                kind, _ = rtnetlink.kind_of_link(index)
            if kind == "veth":
                raise ClusterError(
                    "filter-unavailable",
                    f"{interface} is a virtual Ethernet pair (veth), on which a native XDP program cannot rewrite the "
                    "MAC address, so no client would be served. Use FilterMode=generic.",
                )
        _refuse_other_filter(interface, index, None)
        try:
            with _kernel_errors(f"attach the packet filter to {interface}"):
                self._program.attach(index)
        except ClusterError as error:
            raise self._attach_failure_reason(interface, index, error) from error
        try:
            _refuse_other_filter(interface, index, self.identity()[0])
        except ClusterError:
            self._program.detach()
            raise
        self._interface = interface

    def detach(self) -> None:
        """Detach the filter from its interface. Does nothing if it is not attached."""
        self._program.detach()
        self._interface = ""

    def attached(self) -> bool:
        """Return whether the filter is attached to an interface that still exists."""
        self._require_open()
        with _kernel_errors("query the packet filter's interface"):
            return self._program.interface() != 0

    @property
    def interface(self) -> str:
        """The name of the interface that the filter was attached to, or an empty string."""
        return self._interface

    def close(self) -> None:
        """Detach the filter and free its kernel objects. May be called repeatedly."""
        self._closed = True
        self._interface = ""
        self._program.close()

    def counters(self) -> Mapping[Reason, int]:
        """Return the number of frames for every reason, counted since the filter was created."""
        self._require_open()
        with _kernel_errors("read the packet filter's counters"):
            return dict(zip(_REASONS, self._program.counters(), strict=True))

    def packets(self) -> Mapping[str, Packets]:
        """Return the frame counts of the loaded rules and the default rule, by title.

        A rule's counts start when the filter first had it and survive table changes
        (:mod:`clussvc.nlb.packets.rule_counters`). Frames that need no rule are not counted: non-first fragments, and
        ICMP that every host accepts.
        """
        self._require_open()
        return self._counters.packets(self._counted())

    def _counted(self) -> list[Packets]:
        """Read all rule counters."""
        with _kernel_errors("read the packet filter's counters"):
            numbers = iter(self._program.rule_counters())
        return [Packets(accepted=accepted, dropped=dropped) for accepted, dropped in zip(numbers, numbers, strict=True)]

    def flows(self, limit: int = 1000) -> tuple[Flow, ...]:
        """Return at most ``limit`` tracked connections and sessions, in no order (for ``nlb open connections``)."""
        self._require_open()
        with _kernel_errors("read the packet filter's flows"):
            entries, now = self._program.flows(limit), NlbProgram.ticks()
        return tuple(_flow(entry, now, self._tick_ms) for entry in entries if entry[0] != _FRAGMENTS_TABLE)

    def occupied(self) -> Mapping[int, frozenset[int]]:
        """Return, by rule index or DEFAULT_RULE, the buckets of the loaded table in which this host has connections."""
        self._require_open()
        assert self._built is not None, "queried before a table was loaded"
        if time.monotonic() >= self._next_cleanup_s:
            self.forget_stale_flows()
        with _kernel_errors("read the packet filter's flows"):
            counts, self.closing_connections = self._program.count(self._built, NlbProgram.ticks())
        self.open_connections = sum(counts.values()) - self.closing_connections
        return _occupied(counts)

    def forget_stale_flows(self, *, eagerly: bool = False) -> int:
        """Remove tracked connections that no longer have a local socket, and return their number.

        The filter sees only incoming frames. If a server resets a connection or a client vanishes, the flow would stay
        open until ``FlowTimes.idle_ms`` expires, and its bucket or host would not finish draining. If a local server
        listens on the flow's address and port, a flow that has been idle for five seconds must therefore have a socket.
        With connection tracking (conntrack) the limit is fifteen minutes, because NAT may forward the connection to
        another machine. Nothing is removed in transit mode, or if no server listens. :meth:`occupied` calls this at
        most every ten seconds.

        A draining host removes flows ``eagerly``, however recent their last packet, also after their server has exited.
        With conntrack, it does so for the ports on which a tracked connection has had a local socket.
        """
        self._require_open()
        assert self._built is not None, "queried before a table was loaded"
        assert self._table is not None
        self._next_cleanup_s = time.monotonic() + _CLEANUP_INTERVAL_S
        if self._table.transit:
            return 0
        if not eagerly:
            self._local_servers.clear()
        forgotten = 0
        with _kernel_errors("compare the packet filter's flows with the sockets of this machine"):
            may_forward = tracks_connections()
            silent_ms = _SILENT_TRACKED_MS if may_forward else _SILENT_MS
            before = max(0, NlbProgram.ticks() - round(silent_ms / self._tick_ms))
            # Read the flows first, so that a socket created meanwhile is in the list of sockets.
            tracked = self._program.flows(FLOWS_MAX) if eagerly else self._program.flows(FLOWS_MAX, before)
            flows = [flow for flow in tracked if flow[0] == _OPEN_TABLE and flow[5] == TCP]
            if not flows:
                return 0
            connections, listening = netlink.tcp_sockets()
            for _, client, client_port, server, server_port, protocol, _, seen in flows:
                endpoint = server, server_port
                has_socket = (client, client_port, *endpoint) in connections
                listens = endpoint in listening or (bytes(16), server_port) in listening
                if has_socket or (listens and not may_forward):
                    self._local_servers.add(endpoint)
                is_stale = (listens and seen <= before) or (eagerly and endpoint in self._local_servers)
                if is_stale and not has_socket:
                    forgotten += self._program.forget(self._built, client, client_port, server, server_port, protocol)
        return forgotten

    def explain(
        self,
        *,
        client: Address,
        server: Address,
        protocol: int = TCP,
        client_port: int = 0,
        server_port: int = 0,
        opens: bool = True,
    ) -> FrameDecision:
        """Return the decision for a hypothetical TCP, UDP or GRE packet, without recording or counting it.

        ``opens`` selects the first packet of a connection (a SYN) rather than a later one.
        """
        self._require_open()
        assert self._built is not None, "queried before a table was loaded"
        assert self._table is not None
        frame = example_frame(self._table, client, server, protocol, client_port, server_port, opens)
        flows = NlbFlows(16)
        ports = (client_port, server_port) if protocol == TCP else (0, 0)
        with _kernel_errors("read the packet filter's flows"):
            now = NlbProgram.ticks()
            known = (
                self._program.flow(
                    self._built, address_bytes(client), ports[0], address_bytes(server), ports[1], protocol
                )
                if protocol in (TCP, GRE)
                else None
            )
        if known is not None:
            which, state, seen = known
            flows.put(which, address_bytes(client), ports[0], address_bytes(server), ports[1], protocol, state, seen)
        return _decision(self._built.decide(frame, flows, now))

    def test_run(self, frame: bytes, repeat: int = 1) -> tuple[bool, int, bytes]:
        """Run the kernel program on a frame of at least 14 bytes, as if it had been received.

        Return whether it passed, the nanoseconds per run, and the resulting frame. Flows and counters are updated.
        """
        self._require_open()
        with _kernel_errors("run the packet filter for a test"):
            verdict, duration_ns, after = self._program.test_run(frame, repeat)
        return verdict == (_TCX_NEXT if self.hook is Hook.TC else _XDP_PASS), duration_ns, after

    def identity(self) -> tuple[int, str]:
        """Return the id and name of the kernel program, as ``bpftool prog`` lists them."""
        self._require_open()
        with _kernel_errors("query the packet filter's program id"):
            number, name, _ = self._program.identity()
        return number, name

    def _require_open(self) -> None:
        if self._closed:
            raise ClusterError("filter-closed", "The packet filter is closed.")

    def _complete(self, table: FilterTable) -> FilterTable:
        """Return the table with ``kept`` filled in for every rule, where it can be derived."""
        every = (*table.rule_buckets, table.default)
        if all(each.kept is not None for each in every):
            return table
        former = self._table
        if former is None or not self._may_have_flows:
            return _with_kept(table, [each.kept or frozenset() for each in every])
        if not former.running:
            return table  # The flows from before the interruption may be in any bucket.
        before = {_identity(rule): former.rule_buckets[at] for at, rule in enumerate(former.rules)}
        if former.buckets != table.buckets or former.seed != table.seed or len(before) != len(table.rules):
            return table
        if any(_identity(rule) not in before for rule in table.rules):
            return table
        occupied = self.occupied()
        numbers = {_identity(rule): at for at, rule in enumerate(former.rules)}
        kept = []
        for at, each in enumerate(every):
            rule = table.rules[at] if at < len(table.rules) else None
            was = before[_identity(rule)] if rule is not None else former.default
            number = numbers[_identity(rule)] if rule is not None else DEFAULT_RULE
            owned = {bucket for bucket, owner in enumerate(was.owners) if owner == former.host}
            held = occupied.get(number, frozenset())
            if was.kept is not None:
                held &= was.kept
            kept.append(each.kept if each.kept is not None else frozenset(owned | held))
        return _with_kept(table, kept)

    def _attach_failure_reason(self, interface: str, index: int, error: ClusterError) -> ClusterError:
        """Return a more specific error for a failed attach, naming the conflicting program if there is one."""
        cause = error.__cause__
        number = cause.errno if isinstance(cause, OSError) else 0
        if number == errno.EEXIST and not netlink.xdp_programs(index) and (above := netlink.programs_above(index)):
            names = ", ".join(f"{program_name(each.program)} on {each.name}" for each in above)
            return ClusterError(
                "interface-covered",
                f"An interface stacked on {interface} has an XDP program ({names}), so the kernel refuses one on "
                f"{interface}. Detach it ('ip link set dev {above[0].name} xdp off'), bring this resource online, and "
                "then attach it again.",
                retryable=True,
            )
        if number in (errno.EBUSY, errno.EEXIST):
            if filters := attached_filters(index):
                return _taken_by_cluster(interface, filters[0])
            there = [str(program) for program in attached_programs(index) if program.mode != "tc"]
            return ClusterError(
                "interface-taken",
                f"Another XDP program is attached to {interface}: {', '.join(there) or 'name unknown'}. Stop the "
                f"process that attached it, remove it with 'ip link set dev {interface} xdp off' (unless a process "
                "holds it by a BPF link), or use another interface.",
            )
        if self.hook is Hook.NATIVE_XDP and number in (errno.EOPNOTSUPP, errno.EINVAL):
            return ClusterError(
                "filter-unavailable",
                f"The driver of {interface} does not support native XDP with its current settings. Use "
                "FilterMode=generic.",
            )
        return error


_XDP_PASS: Final = 2
_TCX_NEXT: Final = 2**32 - 1
_CLEANUP_INTERVAL_S: Final = 10.0
_SILENT_MS: Final = 5_000
_SILENT_TRACKED_MS: Final = 900_000
_CLOCK_MONOTONIC_COARSE: Final = 6


def _identity(rule: PortRule) -> tuple[object, ...]:
    """Return the fields that must be equal for the buckets of two rules to hold the same clients."""
    return rule.vip, rule.start_port, rule.end_port, rule.protocol, rule.affinity


def _with_kept(table: FilterTable, kept: Sequence[frozenset[int]]) -> FilterTable:
    completed = [
        replace(each, kept=marks) for each, marks in zip((*table.rule_buckets, table.default), kept, strict=True)
    ]
    return replace(table, rule_buckets=tuple(completed[:-1]), default=completed[-1])


def _refuse_other_filter(interface: str, index: int, own_id: int | None) -> None:
    """Raise ClusterError if another cluster filters the interface, which the kernel itself allows on the tc hook.

    Of two filters that were attached at the same moment, the one that runs last stays.
    """
    with _kernel_errors(f"list the programs of {interface}"):
        filters = attached_filters(index)
    if filters and filters[-1].id != own_id:
        raise _taken_by_cluster(interface, filters[-1])


def _taken_by_cluster(interface: str, program: AttachedProgram) -> ClusterError:
    return ClusterError(
        "interface-taken",
        f"Another NLB cluster already uses {interface}, with the filter {program}. Add the address to that "
        "cluster's VirtualIPAddresses, or use another interface.",
    )


class _kernel_errors:
    """Context manager that turns an OSError into a ClusterError with the attempted operation and a remedy."""

    def __init__(self, what: str) -> None:
        self._what = what

    def __enter__(self) -> None:
        return None

    def __exit__(self, kind: object, error: BaseException | None, trace: object) -> None:
        if not isinstance(error, OSError):
            return
        if error.errno in (errno.EPERM, errno.EACCES):
            remedy = "; it needs root, or the capabilities CAP_BPF and CAP_NET_ADMIN"
        elif error.errno in (errno.ENOSYS, errno.EINVAL):
            remedy = "; the kernel may be too old: it must be Linux 5.11 or later, with BPF"
        else:
            remedy = ""
        raise ClusterError("filter-unavailable", f"Cannot {self._what}: {error}{remedy}.") from error


def example_frame(
    table: FilterTable, client: Address, server: Address, protocol: int, client_port: int, server_port: int, opens: bool
) -> bytes:
    """Build the TCP, UDP or GRE frame that such a client would send, as this filter would see it."""
    if table.reverse:
        client, client_port, server, server_port = server, server_port, client, client_port
    query = PacketQuery(
        protocol={TCP: "tcp", UDP: "udp", GRE: "gre"}[protocol],
        client=client,
        client_port=client_port,
        server=server,
        server_port=server_port,
        flags="syn" if opens else "",
    )
    return query.frame(table.cluster_mac)
