"""The reason for a loss of quorum: which voters were missing, and why.

The reason is stored in the event history as text and read back to explain the outage, so its wording must not change.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from clussvc.model.user_input.phrases import joined

QUORUM_LOST: Final = "quorum was lost"

_TOGETHER_MS: Final = 1_000
"""Nodes whose silences differ by no more than this are named in one clause."""


def describe_missing_votes(silent_ms: Mapping[str, int], others: Mapping[str, Sequence[str]]) -> str:
    """Return the reason, from the silence of each node that stopped answering and the other nodes by what they did."""
    together: dict[int, list[str]] = {}
    for name, ms in sorted(silent_ms.items(), key=lambda each: each[1]):
        together.setdefault(next((each for each in together if ms - each <= _TOGETHER_MS), ms), []).append(name)
    clauses = [f"{joined(sorted(names))} had not answered for {ms / 1000:.1f} s" for ms, names in together.items()]
    clauses += [f"{joined(names)} {what}" for what, names in others.items() if names]
    unspecific = "no majority of the voters has acknowledged this node's recent heartbeats"
    return f"{QUORUM_LOST}: {'; '.join(clauses) or unspecific}"
