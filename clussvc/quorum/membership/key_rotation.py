"""Key rotation: orders the three steps (trust the new keys, use them, forget the old ones) across the nodes.

No node takes a step until all have taken the previous one. Any node may drive a rotation, several may do so at once,
and one may continue where another stopped. See docs/decisions/interfaces.md.

Every node must take part, since an absent one would have only the retired keys. Keys never pass through the log, which
is copied to disks and snapshots. Whoever holds an old authority key can create any certificate, so from the first
rotation on only certificates that the log has recorded are accepted.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

from clussvc.model.errors import ClusterError

STEPS: Final = 3


@dataclass(frozen=True, slots=True)
class RotationState:
    """A node's progress in key rotation."""

    steps: int
    next_keys: str = field(default="", repr=False)
    """The new keys. Set only between the first and the second step."""


def rotation_number(nodes: Mapping[str, RotationState]) -> int:
    """Return the number of the rotation in progress, or else of the next one."""
    return min(each.steps for each in nodes.values()) // STEPS + 1


def next_step(nodes: Mapping[str, RotationState]) -> tuple[RotationState, list[str]]:
    """Return the next state and the nodes that must move to it.

    ``nodes`` must contain all nodes, ordered by number. Raises ClusterError(``keys-differ``).
    """
    least = min(each.steps for each in nodes.values())
    behind = [name for name, each in nodes.items() if each.steps == least]
    offers = {name: each.next_keys for name, each in nodes.items() if each.steps == least - least % STEPS + 1}
    if len(set(offers.values())) > 1:
        raise ClusterError(
            "keys-differ", f"{', '.join(offers)} have different new keys; evict all but one of them and add them again"
        )
    if least % STEPS:
        return RotationState(least + 1), behind
    if offers:
        return RotationState(least + 1, next(iter(offers.values()))), behind
    return RotationState(least + 1), [next(iter(nodes))]  # Only the first node generates keys, so all get the same.
