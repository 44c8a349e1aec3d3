"""How far a replica has come, as its node reports it to the primary's. MariaDB's primary does not know that itself."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from clussvc.plugin.paths import GuardedPath
from clussvc.resources.types.mariadb.server.gtid import History

Place = tuple[str, int]
"""A binary log of the primary, and an offset in it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Progress:
    """The state of a replica whose replication works."""

    source: int
    """The server id of its primary."""
    acknowledges: bool
    received: History
    received_at: Place
    applied_at: Place | None
    """None if it has applied everything that it has received."""

    def encode(self) -> dict[str, Any]:
        """Return the message."""
        return {
            "source": self.source,
            "acknowledges": self.acknowledges,
            "received": str(self.received),
            "received-at": self.received_at,
            "applied-at": self.applied_at,
        }

    @classmethod
    def decode(cls, message: Mapping[str, Any]) -> Progress:
        """Read the result of ``encode``."""
        applied_at = message["applied-at"]
        return cls(
            source=message["source"],
            acknowledges=message["acknowledges"],
            received=History.parse(message["received"]),
            received_at=(message["received-at"][0], message["received-at"][1]),
            applied_at=(applied_at[0], applied_at[1]) if applied_at else None,
        )


class BinlogMeter:
    """Converts places in the binary logs to a byte count that never falls.

    It reads the files, because SHOW MASTER STATUS blocks while commits wait for a replica.
    """

    def __init__(self, data: GuardedPath) -> None:
        self._data = data
        self._starts: dict[str, int] = {}
        self._newest = ""
        self._written = 0

    def written(self) -> int:
        """Return the end of the newest binary log."""
        for line in (self._data / "binlog.index").read_text(encoding="utf-8").split():
            name = line.rpartition("/")[2]
            if name not in self._starts:
                self._measure()
                self._starts[name], self._newest = self._written, name
        self._measure()
        return self._written

    def _measure(self) -> None:
        try:
            end = self._starts[self._newest] + (self._data / self._newest).stat().st_size if self._newest else 0
        except FileNotFoundError:
            return  # It has been purged since the last call.
        self._written = max(self._written, end)

    def count(self, place: Place) -> int:
        """Return the byte count of a place, but not more than the last result of ``written``."""
        name, offset = place
        if name in self._starts:
            return min(self._starts[name] + offset, self._written)
        return self._written if (len(name), name) > (len(self._newest), self._newest) else 0
