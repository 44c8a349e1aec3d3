"""The witness of a majority node set (docs/decisions/tie-breakers.md)."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum

WITNESS_DOUBTFUL = "witness-doubtful"
"""The code for a witness that may fail with a node or be impersonated, which an administrator can accept."""
WITNESS_PATH_LENGTH_MAX = 1_024


@dataclass(frozen=True, slots=True, kw_only=True)
class Witness:
    """The location of the witness, and the ``voters_version`` for which it may break a tie."""

    path: str = ""
    """A directory on a share, with the same path on every node, or a URL (see :mod:`clussvc.model.voting.witness_url`).
    Empty if there is no witness.
    """
    token: str = ""
    """The name (16 hexadecimal digits) of the subdirectory that was created for this witness. It prevents mistaking
    something else for the witness, such as an empty mount point.
    """
    opened: int = 0
    """The last ``voters_version`` for which the replicated log allowed the witness to decide."""

    @property
    def configured(self) -> bool:
        """Whether the cluster has a witness."""
        return bool(self.path)


class WitnessTie(Enum):
    """Why a node without quorum has not got it from the witness."""

    WAITING = "waiting"
    """It waits for an answer, and may already have won."""
    LOST = "lost"
    UNWRITABLE = "unwritable"
    """It does not claim the tie, because its half cannot write the Raft log."""

    @property
    def cause(self) -> str:
        """A clause about the node that has no quorum."""
        return _EXPLANATIONS[self][0]

    @property
    def remedy(self) -> str:
        """What to do. It never offers to force quorum, because the other half may be running."""
        return _EXPLANATIONS[self][1]


_EXPLANATIONS = {
    WitnessTie.WAITING: (
        "it waits for the answer of the witness, and may already have won the tie",
        "Wait. If this lasts, check the witness, its disk and the network to it.",
    ),
    WitnessTie.LOST: (
        "the witness has decided the tie against this node",
        "Use a node of the other half, and repair the network in both directions. If that half is down, start it; if "
        "it is lost for good, see 'Disaster recovery' in the manual.",
    ),
    WitnessTie.UNWRITABLE: (
        "it does not claim the tie, because a node of its half cannot write its data directory",
        "Free or repair that disk, or start the other half.",
    ),
}
