"""The events about link faults: one when a fault has lasted, and one when it has ended.

Every node keeps this state, so that a new coordinator neither repeats an event nor omits the end.
"""

from __future__ import annotations

from collections.abc import Sequence, Set
from typing import Final

from clussvc.model.facts.nodes.links import LinkFailed, LinkRecovered
from clussvc.model.ids import NodeId
from clussvc.model.view import LinkFault
from clussvc.quorum.membership.links.description import Labels, find_cuts
from clussvc.quorum.membership.links.working_set import Durations

RECORD_AFTER_MS: Final = 7_000
"""By then an idle TCP connection has noticed a cut too, so the event names the right channels."""
RECOVERED_AFTER_MS: Final = 5_000


class LinkHistory:
    """The link faults that have been reported and have not ended."""

    def __init__(self) -> None:
        self._reported: list[LinkFault] = []
        self._working: Durations[frozenset[NodeId]] = Durations()

    def take_events(
        self, labels: Labels, faults: Sequence[LinkFault], heard: Set[NodeId], now_ms: int
    ) -> list[tuple[NodeId, str]]:
        """Return the new events, each with its node. ``heard`` includes this node."""
        known = {fault.link for fault in self._reported}
        failing = {fault.link for fault in faults}
        # The faults of a node also vanish when it is powered off, which is no recovery.
        self._working.update((link for link in known - failing if link <= heard), now_ms)
        ended = self._working.lasting(RECOVERED_AFTER_MS, now_ms)
        if ended:
            ended = self._working.lasting(RECOVERED_AFTER_MS // 2, now_ms)  # One repair gets one event.
        events: list[tuple[NodeId, str]] = []
        for cut in find_cuts(labels, (fault for fault in self._reported if fault.link in ended)):
            cause = cut.cause(labels)
            events.append((cut.node, LinkRecovered(node=cause.node, peers=cause.peers)))
        self._reported = [fault for fault in self._reported if fault.link not in ended and fault.link <= labels.keys()]
        for cut in find_cuts(labels, (fault for fault in faults if fault.link not in known)):
            if any(fault.duration_ms >= RECORD_AFTER_MS for fault in cut.faults):
                self._reported += cut.faults
                events.append((cut.node, LinkFailed(cut=cut.cause(labels))))
        return events
