"""The packet filter of a running NLB host: attaching it, building its tables, and polling its counters."""

from __future__ import annotations

from pathlib import Path
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.ids import ResourceId
from clussvc.nlb.bucket_map import NOBODY
from clussvc.nlb.config.properties import FilterMode
from clussvc.nlb.packets.filter_table import ADDRESSES_MAX, DEFAULT_RULE, FilterTable, FlowTimes, Reason, RuleBuckets
from clussvc.nlb.protocol.messages import ConnectionsReported, OwnershipTable, RuleState, SlotTable
from clussvc.resources.types.nlb.host.attach import DETACH_MS_MAX, attach
from clussvc.resources.types.nlb.host.facts import HostConfig
from clussvc.resources.types.nlb.host.timers import NEVER_MS
from clussvc.system.net.rtnetlink import Link
from clussvc.system.packet_filter.binding import XdpFilter, hook_for
from clussvc.system.packet_filter.hook import Hook
from clussvc.system.packet_filter.netlink import programs_above
from clussvc.system.syscalls import boottime_ms

_CHOSEN_HOOKS: Final = {FilterMode.GENERIC: Hook.GENERIC_XDP, FilterMode.NATIVE: Hook.NATIVE_XDP}
_ACCEPTING: Final = frozenset(
    {
        Reason.BUCKET_OWNER,
        Reason.SINGLE_HOST,
        Reason.DEFAULT_HOST,
        Reason.KNOWN_CONNECTION,
        Reason.KNOWN_SESSION,
        Reason.ICMP_EVERYWHERE,
        Reason.FRAGMENT_FOLLOWS,
        Reason.FRAGMENT_UNPLACED,
    }
)
_NOT_CLIENT_TRAFFIC: Final = frozenset({Reason.NOT_IP, Reason.OTHER_ADDRESS, Reason.DEDICATED, Reason.NEIGHBOUR})
_DROPPING: Final = frozenset(Reason) - _ACCEPTING - _NOT_CLIENT_TRAFFIC


class HostFilter:
    """The kernel filter on the host's interface."""

    def __init__(self, link: Link, seed: bytes, *, mode: FilterMode, directory: Path, resource: ResourceId) -> None:
        """Load the program into the kernel, without attaching it. Raises ClusterError."""
        self._link = link
        self._seed = seed
        self._directory = directory
        self._resource = resource
        self.reattach_ms = NEVER_MS
        """The latest time at which the filter is reattached, if it was detached so that another host on this node could
        attach.
        """
        self.poll_ms = NEVER_MS
        """When to check for client traffic next."""
        self._client_frames: int | None = None
        """The number of frames for the virtual addresses at the last poll, or None while not polling."""
        self._other_frames = 0
        self.open_connections = 0
        """The number of connections at the last count that the client had not closed."""
        self.closing_connections = 0
        """The number of the others. They too keep a host draining, because a server may still be sending."""
        self.xdp = XdpFilter(_CHOSEN_HOOKS.get(mode) or hook_for(link.index))

    def attach(self) -> None:
        """Attach the filter to the interface. Raises ClusterError."""
        attach(self.xdp, self._link, directory=self._directory, resource=self._resource)

    def step_aside(self, below: int) -> bool:
        """Detach the filter if its interface is stacked on the interface with index ``below`` (see :mod:`.attach`).
        Return whether it is.
        """
        if all(each.index != self._link.index for each in programs_above(below)):
            return False
        self.xdp.detach()
        self.reattach_ms = boottime_ms() + DETACH_MS_MAX
        return True

    def reattach(self) -> str:
        """Attach the filter again after :meth:`step_aside`. Return the error, or an empty string."""
        if self.reattach_ms == NEVER_MS:
            return ""
        self.reattach_ms = NEVER_MS
        try:
            self.attach()
        except ClusterError as error:
            return f"the packet filter is no longer attached to {self._link.name}: {error.message}"
        return ""

    def problem(self) -> str:
        """Return a description if the filter is unexpectedly detached, or an empty string."""
        if self.reattach_ms == NEVER_MS and not self.xdp.attached():
            return f"the packet filter is no longer attached to {self._link.name}"
        return ""

    def build_table(self, config: HostConfig, table: OwnershipTable | None) -> FilterTable:
        """Combine the bucket ownership with the addresses, timeouts and hash seed."""
        cluster, team = config.cluster, config.cluster.team
        active = table is not None and table.active
        rules = table.rules if table is not None and active else ()
        slots = table.slots if table is not None and active else ()
        # Until all hosts agree on new rules they use the previous ones, whose addresses may have been removed.
        removed = [rule.vip for rule in rules if rule.vip is not None and rule.vip not in cluster.all_vips]
        buckets = [_rule_buckets(slot) for slot in slots]
        return FilterTable(
            generation=table.number if table is not None else 0,
            seed=self._seed,
            buckets=len(buckets[0].owners) if buckets else cluster.bucket_count,
            host=config.host.host,
            running=active,
            vips=tuple(dict.fromkeys((*removed, *cluster.all_vips)))[:ADDRESSES_MAX],
            dedicated=tuple(dip.address for dip in config.host.dips),
            rules=rules,
            rule_buckets=tuple(buckets[:-1]),
            default=buckets[-1] if buckets else RuleBuckets(owners=(NOBODY,) * cluster.bucket_count),
            cluster_mac=cluster.link_address(),
            own_mac=self._link.hardware,
            filter_icmp=cluster.filter_icmp,
            reverse=team is not None and team.reverse_hash,
            transit=team is not None,
            times=FlowTimes(closing_ms=cluster.tcp_timeout_s * 1000, ipsec_ms=cluster.ipsec_timeout_s * 1000),
        )

    def count_connections(self, table: OwnershipTable) -> ConnectionsReported:
        """Return the buckets of the table in which this host has connections."""
        occupied = self.xdp.occupied()
        self.open_connections = self.xdp.open_connections
        self.closing_connections = self.xdp.closing_connections
        rules = (*range(len(table.rules)), DEFAULT_RULE)
        buckets = tuple(sum(1 << bucket for bucket in occupied.get(rule, ())) for rule in rules)
        return ConnectionsReported(
            number=table.number, total=sum(map(int.bit_count, buckets)), buckets=buckets, packets=self.totals()[0]
        )

    def poll_clients(self, now: int, period_ms: int, *, any_address: bool) -> bool:
        """Return whether packets for the cluster, or for any address, have arrived since the last poll. Polls at most
        once per period.
        """
        if self._client_frames is not None and now < self.poll_ms:
            return False
        self.poll_ms = now + period_ms
        before, self._client_frames = self._client_frames, sum(self.totals())
        counters = self.xdp.counters()
        others = counters[Reason.OTHER_ADDRESS] + counters[Reason.DEDICATED]
        others_arrived = any_address and others > self._other_frames
        self._other_frames = others
        return before is not None and (self._client_frames > before or others_arrived)

    def stop_polling(self) -> None:
        """Stop checking for client traffic."""
        self.poll_ms, self._client_frames = NEVER_MS, None

    def totals(self) -> tuple[int, int]:
        """Return the numbers of client packets accepted and dropped so far."""
        counters = self.xdp.counters()
        accepted = sum(count for reason, count in counters.items() if reason in _ACCEPTING)
        dropped = sum(count for reason, count in counters.items() if reason in _DROPPING)
        return accepted, dropped


def _rule_buckets(slot: SlotTable) -> RuleBuckets:
    return RuleBuckets(
        owners=slot.owners,
        dirty=frozenset(bucket for bucket in range(len(slot.owners)) if slot.dirty >> bucket & 1),
        # The convergence machine knows the open connections only as of the last report, so let the filter derive these
        # buckets.
        kept=None,
        cut=slot.passing is RuleState.DISABLED,
    )
