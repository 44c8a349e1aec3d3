"""Refuses an upgrade of clussvc before the previous one is finished: a rolling upgrade cannot skip a release.

Each node judges by the release that it runs. In the middle of a rolling upgrade, the nodes that still run the previous
release are at its newest functional level, so they can be upgraded whichever node coordinates.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

from clussvc.model.config import Config
from clussvc.model.levels import LEVEL_MAX

PACKAGE: Final = "clussvc"
UNFINISHED_UPGRADE: Final = (
    f"the package {PACKAGE} would be upgraded, but the previous upgrade was never finished. "
    "Run 'cluster upgrade finish' first, or stop all nodes, install the package on each, and start them"
)
"""The refusal, as a clause that follows a node's name."""


def is_upgrade_unfinished(config: Config) -> bool:
    """Return whether the cluster is below the newest functional level of this node's release."""
    return config.level < LEVEL_MAX


def upgrades_clussvc(pending: Collection[str] | None) -> bool:
    """Return whether the pending packages are known to include clussvc."""
    return PACKAGE in (pending or ())
