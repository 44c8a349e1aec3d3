"""How the nodes have fared lately, as this one saw it: what failback waits for.

A node that came back may be as sick as it was when it was lost: a disk that is full, a machine that reboots under load.
Whoever sends the groups home at once interrupts them for nothing, again and again. So a group goes home when the node
has been up for FailbackDelay seconds, and for four times as long after each further loss, up to an hour or so. Nobody
waits for a node that was never up before, as when a cluster is formed, or that only was paused.

Every node keeps this by itself, from what it reads in the log and on its own clock. So no clocks need to agree, and the
next coordinator knows it already. One whose own service has just been started knows little and takes all others for
newly up.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from clussvc.model.config import Config, Node
from clussvc.model.ids import NodeId
from clussvc.model.view import Trial

WAIT_MS_MAX = 3_600_000
"""No loss makes the wait longer than that; a longer FailbackDelay does."""
FORGIVEN_MS = 3_600_000
"""A node that was up for so long was well; its next loss is the first one again."""


def left_ms(trial: Trial, delay_s: int) -> int:
    """How much longer a group with this FailbackDelay waits before it goes to a node that has fared so."""
    if trial.newcomer:
        return 0
    delay_ms = delay_s * 1_000
    wait_ms = delay_ms << 2 * min(max(0, trial.losses - 1), 16)
    return max(0, min(wait_ms, max(delay_ms, WAIT_MS_MAX)) - trial.up_ms)


@dataclass(frozen=True, slots=True, kw_only=True)
class _Record:
    """What is known of a node since the log last said something new about it."""

    incarnation: int
    since_ms: int
    """When this incarnation was first seen."""
    up: bool
    stopping: bool = False
    losses: int = 0

    def then(self, node: Node, now_ms: int) -> _Record:
        """After the log has said this."""
        ended = self.up and not (node.up and node.incarnation == self.incarnation)
        losses = self.losses
        if ended and not self.stopping:
            losses = 1 if now_ms - self.since_ms >= FORGIVEN_MS else losses + 1
        same = self.up and not ended
        return _Record(
            incarnation=node.incarnation,
            since_ms=self.since_ms if same else now_ms,
            up=node.up,
            stopping=node.stopping,
            losses=losses,
        )


class Probation:
    """The records of all nodes."""

    def __init__(self) -> None:
        self._nodes: Mapping[NodeId, Node] = {}
        self._records: dict[NodeId, _Record] = {}

    def follow(self, config: Config, now_ms: int) -> None:
        """Take in what the log says now; ``now_ms`` is this node's own clock."""
        if config.nodes is self._nodes:
            return
        self._nodes = config.nodes
        self._records = {node.id: self._record(node, now_ms) for node in config.nodes.values()}

    def _record(self, node: Node, now_ms: int) -> _Record:
        unknown = _Record(incarnation=node.incarnation, since_ms=now_ms, up=False)
        return self._records.get(node.id, unknown).then(node, now_ms)

    def trials(self, config: Config, now_ms: int) -> dict[NodeId, Trial]:
        """The nodes that are up by this configuration, which may be one that is only expected."""
        found = {}
        for node in config.nodes.values():
            if node.up:
                record = self._record(node, now_ms)
                up_ms = now_ms - record.since_ms
                found[node.id] = Trial(up_ms=up_ms, losses=record.losses, newcomer=node.incarnation <= 1)
        return found
