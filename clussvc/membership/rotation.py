"""Who takes which step next when the keys are exchanged: trust the new ones, use them, forget the old ones.

Nobody takes a step before everybody has taken the one before it. Any node may lead this, several at once, and go on
where another has stopped. See docs/decisions/keys.md.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

from clussvc.model.errors import ClusterError

STEPS: Final = 3


@dataclass(frozen=True, slots=True)
class Standing:
    """What a node says."""

    steps: int
    next_keys: str = field(default="", repr=False)
    """After the first step, until the second."""


def exchange_of(nodes: Mapping[str, Standing]) -> int:
    """The number of the one that is under way, or else of the next."""
    return min(each.steps for each in nodes.values()) // STEPS + 1


def next_step(nodes: Mapping[str, Standing]) -> tuple[Standing, list[str]]:
    """Where to, and who; ``nodes`` are all, in the order of their numbers. Raises ClusterError(``keys-differ``)."""
    least = min(each.steps for each in nodes.values())
    behind = [name for name, each in nodes.items() if each.steps == least]
    offers = {name: each.next_keys for name, each in nodes.items() if each.steps == least - least % STEPS + 1}
    if len(set(offers.values())) > 1:
        raise ClusterError("keys-differ", f"{', '.join(offers)} have different new keys; evict and join all but one")
    if least % STEPS:
        return Standing(least + 1), behind
    if offers:
        return Standing(least + 1, next(iter(offers.values()))), behind
    return Standing(least + 1), [next(iter(nodes))]  # The first node alone makes keys, so all get the same.
