"""What keeps a replica from taking over at once: a backlog, a server that cannot be reached, or a missing volume."""

from __future__ import annotations

from typing import Final

PROMOTION_DELAYED: Final = "promotion-delayed"
REPLICA_UNREACHABLE: Final = "replica-unreachable"
MOUNT_MISSING: Final = "mount-missing"
KEPT_DATA: Final = "kept-data"
TAKEOVER_CODES: Final = (PROMOTION_DELAYED, REPLICA_UNREACHABLE, MOUNT_MISSING, KEPT_DATA)
"""The codes of problems, with which the keys of their warnings begin."""


def delay_key(node: str) -> str:
    """Return the key of the warning that the promotion on this node waits for the replay."""
    return f"{PROMOTION_DELAYED}:{node}"
