"""Debouncing of interface reports: a new local fault is reported at once, other changes only if they last.

Observations can flap: a heartbeat is late, a link is negotiating, a peer learns of a new network role a moment later.
Each report costs a log entry and may cause an event, so a change is reported only after it has differed from the
configuration for some time. A link that goes down is reported immediately, because groups may have to move,
unless the node has no other internal network. Its recovery can wait. A node that is cut off reports nothing.

This hysteresis dampens a flapping link.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable
from dataclasses import replace
from operator import is_not

from clussvc.model.config import Config
from clussvc.model.facts.nodes.combining import all_of, is_same_report
from clussvc.model.ids import NodeId
from clussvc.model.objects.networks import Interface
from clussvc.state.nodes.connectivity import (
    LinkStatus,
    has_new_fault,
    own_view,
    reported_interface,
    working_client_networks,
)

SETTLE_MS = 1_000
"""How long a change must last before it is reported, or three heartbeat intervals if that is longer."""

CHECK_INTERVAL_MS = 100
"""How often the observed state is compared with the configuration when there is no new observation."""
QUIET_INTERVAL_MS = 1_000
"""The same interval while the two agree."""


class InterfaceReporter:
    """Tracks the observed state of this node's interfaces and decides when to report it."""

    def __init__(self, node: NodeId) -> None:
        self._node = node
        self._links: dict[int, LinkStatus] = {}
        self._reachable: Collection[tuple[NodeId, int]] = frozenset()
        self._changed_ms: dict[tuple[NodeId, int], int] = {}
        """When each peer last became reachable or unreachable at each address position."""
        self._link_changed_ms: dict[int, int] = {}
        self._returning_until_ms = 0
        """Until when links may still be returning one by one, after all were down."""
        self._watched = False
        """False until the first observation. Nothing is reported before then."""
        self._since_ms: int | None = None
        """Since when the observed state has differed from the reported one."""
        self._next_ms = 0
        self._count = 0
        self._counted_from: tuple[object, ...] = ()
        """The inputs of the last count of working client networks."""

    def update(self, links: dict[int, LinkStatus], reachable: Collection[tuple[NodeId, int]], now_ms: int = 0) -> None:
        """Record the link states and whose heartbeats recently arrived at which address."""
        if len(self._links) > 1 and self.total_fault(self._links):
            self._returning_until_ms = now_ms + SETTLE_MS
        self._changed_ms |= dict.fromkeys({*reachable} ^ {*self._reachable}, now_ms)
        self._link_changed_ms |= {at: now_ms for at, link in links.items() if link != self._links.get(at)}
        self._links, self._reachable, self._watched = links, reachable, True
        self._next_ms = 0

    def due(self, now_ms: int) -> bool:
        """Return whether it is time to compare the observed state with the reported one."""
        return self._watched and now_ms >= self._next_ms

    def pending_report(
        self, config: Config, lately: Callable[[], Collection[NodeId]], now_ms: int, *, silent_ms: int = 0
    ) -> tuple[Interface, ...] | None:
        """Return the report that is due now, if any. ``lately`` returns the peers that are reachable on any network.

        ``silent_ms`` is the time since the last heartbeat of any peer.
        """
        if not self.due(now_ms):
            return None
        self._next_ms = now_ms + CHECK_INTERVAL_MS
        reported = config.nodes[self._node].interfaces
        view = own_view(config, self._node, links=self._links, reachable=self._reachable, recently_reachable=lately())
        if is_same_report(view, reported):
            self._since_ms, self._next_ms = None, now_ms + QUIET_INTERVAL_MS
            return None
        if self._since_ms is None:
            self._since_ms = now_ms
        settle_ms = max(SETTLE_MS, 3 * config.timing.heartbeat_interval_ms)
        # The report of an isolated node would arrive only when it is no longer true, and would then move its groups.
        isolated = all(each.trouble for each in view if each.position in config.internal_positions)
        others_up = any(each.up and each.id != self._node for each in config.nodes.values())
        if isolated and others_up and silent_ms > settle_ms // 2:
            self._since_ms = None
            return None
        urgent = has_new_fault(reported, view) and not (isolated and len(config.nodes) > 1)
        urgent = urgent and now_ms >= self._returning_until_ms
        return view if urgent or now_ms - self._since_ms >= settle_ms else None

    def delays_ms(self, config: Config, view: tuple[Interface, ...], now_ms: int) -> tuple[int, int]:
        """Return how long ago the new silences in this report began, and how long ago the reported faults ended.

        Each is 0 if there is no such change, or if its time is unknown.
        """
        lost: list[int] = []
        restored: list[int] = []
        for new in view:
            at, old = new.position, reported_interface(config.nodes[self._node], new.position)
            lost += [self._changed_ms.get((peer, at), 0) for peer in new.silent if peer not in old.silent]
            restored += [self._changed_ms.get((peer, at), 0) for peer in old.silent if (peer, at) in self._reachable]
            restored += [self._link_changed_ms.get(at, 0)] if old.trouble and not new.trouble else []
        # A peer counts as unreachable at an address one lease after its last heartbeat there.
        silent_ms = now_ms - max(lost) + config.timing.lease_ms if any(lost) else 0
        return silent_ms, now_ms - max(restored) if any(restored) else 0

    def total_fault(self, positions: Iterable[int]) -> str:
        """Return the problems of these addresses if each of them has one, and otherwise an empty string."""
        problems = [self._links.get(position, LinkStatus()).problem for position in sorted(positions)]
        return all_of(*problems) if all(problems) else ""

    def reset(self) -> None:
        """Restart the debounce timer for a new incarnation."""
        self._since_ms, self._next_ms = None, 0

    def working_client_networks(self, config: Config, *, member: bool) -> int:
        """Return the number of client networks that work on this node. Reports in the log count only for a member."""
        inputs = config.nodes, config.networks, self._links, member
        if not self._counted_from or any(map(is_not, inputs, self._counted_from, strict=True)):
            if not member:
                me = config.nodes.get(self._node)
                config = replace(config, nodes={self._node: replace(me, interfaces=())} if me else {})
            self._counted_from, self._count = inputs, working_client_networks(config, self._node, self._links)
        return self._count
