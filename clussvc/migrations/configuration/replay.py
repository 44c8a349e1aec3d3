"""Replay of log entries that were written below functional level 4."""

from __future__ import annotations

from clussvc.global_update.apply.entry import Applied, apply
from clussvc.global_update.updates import Proposal
from clussvc.model.config import Config


def apply_stored(config: Config | None, proposal: Proposal) -> Applied:
    """Apply a stored entry at any level. The result has the level that the cluster had after that entry."""
    return apply(config, proposal)
