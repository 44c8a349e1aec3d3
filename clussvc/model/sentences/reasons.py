"""Reads the reasons that are stored in the configuration or sent between nodes, which any release may have written."""

from __future__ import annotations

from typing import Final

from clussvc.model.view import TIE_REMEDY

EXCLUDED: Final = "it was excluded, because "


def was_excluded(down_because: str) -> bool:
    """Return whether a node is down because of a partial network fault."""
    return EXCLUDED in down_because


def in_past_tense(because: str) -> str:
    """Return the reason for a group's placement as the continuation of a sentence about the group."""
    who, moved, rest = because.partition(" moved it")
    if moved and " " not in who:  # The name of an account must keep its case.
        return f"it was moved by {who}{rest}"
    return because


def health_fault(node: str, problem: str) -> str:
    """Return what a peer reports about its health, without its name."""
    return problem.removeprefix(f"{node} is unhealthy: ")


def split_tie(tie: str) -> tuple[str, bool]:
    """Return what a node does about a tie, and whether a remedy followed that."""
    cause, remedy, _ = tie.partition(f". {TIE_REMEDY}")
    return cause, bool(remedy)


def advises_forced_quorum(disk_problem: str) -> bool:
    """Return whether the problem of a quorum disk names that remedy already."""
    return "--force-quorum" in disk_problem
