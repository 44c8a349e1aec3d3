"""Reasons that ``apply`` writes into the configuration and whose wording differs between functional levels.

A stored reason is part of the configuration digest, so each level keeps the wording of the release that introduced it.
This applies to every text that ``apply`` stores, not only to those listed here: rewording one needs a new level.
Reasons that arrive inside an update are chosen by the proposer and can be reworded freely.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final


@dataclass(frozen=True, slots=True)
class StoredReason:
    """A format string in two wordings: from functional level 2 on, and at levels 0 and 1."""

    current: str
    below_level_2: str

    def at_level(self, level: int, *values: object) -> str:
        """Return the text to store at that functional level."""
        return (self.current if level >= 2 else self.below_level_2).format(*values)


CLUSTER_CREATED: Final = StoredReason("the cluster was created", "the cluster was founded")
NODE_REJOINED: Final = StoredReason("{} rejoined and released its groups", "{} was admitted anew and holds nothing")
REJOINS_TOO_OFTEN: Final = StoredReason("{}, and it has rejoined too often", "{}, which it does too often")
BECOMING_PARALLEL: Final = StoredReason("{} is becoming a parallel group", "{} is to run in instances")
STARTED_ON_NODE: Final = StoredReason("an administrator started it on {}", "an administrator brings it online on {}")
IS_PARALLEL: Final = StoredReason("it is a parallel group", "it runs in instances")
FEWER_INSTANCES: Final = StoredReason("{} was reduced to {} instances", "{} runs in {} instances now")
NOT_CAUGHT_UP: Final = StoredReason(
    "has not caught up with the current primary", "has not caught up with the present leader"
)
