"""The witness of a majority node set (docs/decisions/tie-breakers.md)."""

from __future__ import annotations

from dataclasses import dataclass

WITNESS_PATH_LENGTH_MAX = 1_024


@dataclass(frozen=True, slots=True, kw_only=True)
class Witness:
    """The location of the witness, and the ``voters_version`` for which it may break a tie."""

    path: str = ""
    """A directory on a share, with the same path on every node, or a URL (see :mod:`clussvc.model.witness_url`).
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
