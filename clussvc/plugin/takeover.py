"""What a replica reports about its ability to take over."""

from dataclasses import dataclass
from typing import Final

__all__ = ["UNREACHABLE", "Backlog"]


UNREACHABLE: Final = "unreachable"
"""The error code for a running server that only a restart makes reachable, for example because its socket is gone."""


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
