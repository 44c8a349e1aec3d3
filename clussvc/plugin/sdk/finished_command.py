"""The result that ``Resource.run`` returns to resource types and scripts."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True, kw_only=True)
class FinishedCommand:
    """Exit status and output of a finished command."""

    status: int
    output: str
