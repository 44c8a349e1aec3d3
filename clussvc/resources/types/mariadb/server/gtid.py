"""Global transaction ids (GTIDs), and the comparison of replication positions. Pure.

A server gets a new ``server_id`` at each start, and cannot lose a transaction while it runs. A history that has a
transaction of some server id therefore has all earlier ones of that id, and everything that preceded them.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import NamedTuple


class Gtid(NamedTuple):
    """The id of one transaction."""

    domain: int
    server: int
    sequence: int

    def __str__(self) -> str:
        return f"{self.domain}-{self.server}-{self.sequence}"


@dataclass(frozen=True, slots=True)
class History:
    """The last transaction of each server in each domain, as in ``gtid_binlog_state``, or only a position."""

    gtids: tuple[Gtid, ...] = ()

    @classmethod
    def parse(cls, *texts: str) -> History:
        """Return the union of comma-separated lists of GTIDs. Raises ValueError."""
        last: dict[tuple[int, int], Gtid] = {}
        for word in ",".join(texts).replace(",", " ").split():
            domain, server, sequence = map(int, word.split("-"))
            gtid = Gtid(domain, server, sequence)
            last[domain, server] = max(gtid, last.get((domain, server), gtid))
        # The server takes the last GTID of each domain in such a list for the newest.
        return cls(tuple(sorted(last.values(), key=lambda gtid: (gtid.domain, gtid.sequence, gtid.server))))

    def __str__(self) -> str:
        return ",".join(map(str, self.gtids))

    def __bool__(self) -> bool:
        return bool(self.gtids)

    def __or__(self, other: History) -> History:
        return History.parse(str(self), str(other))

    @property
    def position(self) -> History:
        """The newest transaction of each domain."""
        return History(tuple({gtid.domain: gtid for gtid in self.gtids}.values()))

    def contains(self, position: History) -> bool:
        """Return whether this history has all these transactions."""
        reached = {(gtid.domain, gtid.server): gtid.sequence for gtid in self.gtids}
        return all(reached.get((gtid.domain, gtid.server), -1) >= gtid.sequence for gtid in position.gtids)

    def until(self, position: History) -> History:
        """Return what this history was when it had reached ``position``."""
        ends = {gtid.domain: gtid.sequence for gtid in position.gtids}
        return History(tuple(gtid for gtid in self.gtids if gtid.sequence <= ends.get(gtid.domain, -1))) | position
