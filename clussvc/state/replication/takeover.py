"""What keeps a replica from taking over at once: a backlog, a server that cannot be reached, or a missing volume."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

UNREACHABLE: Final = "unreachable"
"""The error code for a running server that only a restart makes reachable, for example because its socket is gone."""
PROMOTION_DELAYED: Final = "promotion-delayed"
REPLICA_UNREACHABLE: Final = "replica-unreachable"
MOUNT_MISSING: Final = "mount-missing"
KEPT_DATA: Final = "kept-data"
TAKEOVER_CODES: Final = (PROMOTION_DELAYED, REPLICA_UNREACHABLE, MOUNT_MISSING, KEPT_DATA)
"""The codes of problems, with which the keys of their warnings begin."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Backlog:
    """What a replica has received but not applied."""

    size_bytes: int = 0
    """0 if it is unknown."""
    age_ms: int = 0
    """The age of the oldest such write; 0 if it is unknown."""
    log: str = "log"
    """The server's own term for what it applies, such as ``WAL``."""
    activity: str = ""
    """What the replay does now, such as ``on the table orders``. Every role can read it, so it must quote no data."""


def describe_backlog(backlog: Backlog) -> str:
    """Return words that follow "to apply"."""
    amount = f"{backlog.size_bytes:,} bytes" if backlog.size_bytes else "the rest"
    activity = f" ({backlog.activity})" if backlog.activity else ""
    return f"{amount} of its {backlog.log}{activity}"


def delay_key(node: str) -> str:
    """Return the key of the warning that the promotion on this node waits for the replay."""
    return f"{PROMOTION_DELAYED}:{node}"
