"""The setting of one fault or administrative step."""

from __future__ import annotations

import contextlib
import random
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from benchmarks.campaign.subject import Subject
from cluster_cli.lab.lab import Node


@dataclass(kw_only=True)
class Scene:
    """What a fault acts on."""

    database: Subject
    nodes: Sequence[Node]
    """The nodes in the order of ROLES."""
    target: Node
    rng: random.Random
    wait: Callable[[float], None]
    """Lets this many seconds pass, while services are supervised."""
    await_service: Callable[[], bool]
    undo: contextlib.ExitStack
    notes: list[str] = field(default_factory=list)

    @property
    def others(self) -> list[Node]:
        """The nodes other than the target, in random order."""
        return self.rng.sample([node for node in self.nodes if node is not self.target], len(self.nodes) - 1)

    def wait_up_to(self, limit_s: float) -> None:
        """Wait for a random time between two steps of a fault."""
        delay_s = self.rng.uniform(0, limit_s)
        self.notes.append(f"after {delay_s:.2f} s")
        self.wait(delay_s)
