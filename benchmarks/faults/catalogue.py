"""The faults of the matrix. They name nodes by role, so that one cluster can serve all trials."""

from __future__ import annotations

import contextlib
import itertools
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from cluster_cli.lab import hiccups
from cluster_cli.lab.lab import Lab, Node

ROLES: Final = "ABC"
"""A is the owner. In clussvc, B is the coordinator unless A is."""
SYNC_MS: Final = 400
STALL_S: Final = 3.0


@dataclass(frozen=True, slots=True)
class Drop:
    """Lost packets. In ``links``, ``AB`` is the direction from A to B, and ``*`` is every machine."""

    links: str
    only: str | None = None
    percent: int = 100

    def __call__(self, lab: Lab, nodes: Sequence[Node]) -> None:
        ends = {"*": "any", **dict(zip(ROLES, nodes, strict=True))}
        links = [(ends[sender], ends[receiver]) for sender, receiver in self.links.split()]
        lab.drop(*links, only=self.only, percent=self.percent)


def link_patterns() -> Iterator[tuple[str, ...]]:
    """Yield every set of broken one-way links that leaves two of three nodes connected in both directions."""
    links = ["".join(link) for link in itertools.permutations(ROLES, 2)]
    for count in range(1, len(links) + 1):
        for broken in itertools.combinations(links, count):
            if any(link not in broken and link[::-1] not in broken for link in links):
                yield broken


def _crash_with_slow_disks(_lab: Lab, nodes: Sequence[Node]) -> None:
    for node in nodes:
        node.slow_disk(SYNC_MS)
    nodes[0].crash()


def _hold(hiccup: contextlib.AbstractContextManager[None]) -> None:
    with hiccup:
        time.sleep(STALL_S)


PARTIAL: Final = {
    "receives-nothing": Drop("*A"),
    "sends-nothing": Drop("A*"),
    "isolated": Drop("AB BA AC CA"),
    "pair-cut": Drop("AB BA"),
    "one-way-out": Drop("AB"),
    "one-way-in": Drop("BA"),
    "peer-receives-nothing": Drop("*B"),
    "no-udp": Drop("BA CA", only="udp"),
    "no-tcp": Drop("BA CA", only="tcp"),
    "no-large": Drop("AB BA AC CA", only="large"),
    "loss": Drop("AB BA AC CA", percent=30),
}
LINKS: Final = {"+".join(broken): Drop(" ".join(broken)) for broken in link_patterns()}
STALLS: Final = {
    "stall": lambda lab, _: _hold(hiccups.stalled_network(lab)),
    "pause": lambda lab, nodes: _hold(hiccups.paused(lab, nodes)),
}
FAULTS: Final[dict[str, Callable[[Lab, Sequence[Node]], None]]] = {
    "crash": lambda _, nodes: nodes[0].crash(),
    **PARTIAL,
    "slow-crash": _crash_with_slow_disks,
    **STALLS,
    **LINKS,
}
PARTS: Final = {"partial": PARTIAL, "links": LINKS, "stalls": STALLS}
