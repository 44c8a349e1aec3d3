"""A simulated cluster of up to 256 nodes, which is more than the product admits, for measuring how costs grow."""

from __future__ import annotations

from collections.abc import Iterable
from unittest.mock import patch

from clussvc.core.events import Event, Tick
from clussvc.model.ids import NodeId
from clussvc.model.settings import Timing
from clussvc.state.apply import members
from clussvc.state.updates import SetVoter, Update
from tests.simulation.components.machine import Machine
from tests.simulation.world import World

TICK_GAP_MS = 20
"""A core is woken at most this often. A real one also takes all heartbeats that arrived during its last turn."""


class LargeWorld(World):
    """A world with the ordered log whose nodes have all joined and have votes, as after a stop of the whole cluster."""

    def __init__(self, *, nodes: int, timing: Timing, seed: int = 0) -> None:
        self._woken_ms: dict[NodeId, int] = {}
        with patch.object(members, "NODES_MAX", nodes):
            super().__init__(nodes=nodes, seed=seed, timing=timing)
        self.short_heartbeats = False  # The size decides, as in the service.
        for machine in self.nodes.values():
            machine.stored = [(len(self.entries), self.config)]

    def _setup_updates(self) -> Iterable[Update]:
        yield from super()._setup_updates()
        for node in list(self.nodes)[1:]:
            yield SetVoter(node=node, voter=True, voters_version=self.config.voters_version)

    def _dispatch(self, machine: Machine, event: Event) -> None:
        if isinstance(event, Tick):
            woken_ms = self._woken_ms.get(machine.id, -TICK_GAP_MS)
            if woken_ms > self.now_ms:
                return
            self._woken_ms[machine.id] = due_ms = max(self.now_ms, woken_ms + TICK_GAP_MS)
            if due_ms > self.now_ms:
                self.post_later(machine, due_ms - self.now_ms + 1, event)
                return
        super()._dispatch(machine, event)
