"""What a repository records. Field names are part of the stored format, and histories are lists of GTIDs.

Every run of a primary archives into a timeline of its own, so no two servers write the same file. GTIDs are unique,
because each run has a new server id. The history of a timeline therefore decides which transactions of the earlier
ones lead to it, and which were lost in a failover or abandoned by a restore.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from clussvc.resources.types.mariadb.backup.files import Stream
from clussvc.resources.types.mariadb.server.gtid import History


@dataclass(frozen=True, slots=True, kw_only=True)
class Stanza:
    """The format version, and what verifies the passphrase."""

    format: int
    salt: str
    key_check: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Timeline:
    """How far one run of a primary has archived."""

    number: int
    server: int
    history: str
    """All transactions up to the last archived one."""
    floor: str
    """The archive is continuous from this position on."""
    archived_s: int = 0
    """All commits before this time are archived."""
    segments: int = 0
    file: str = ""
    """With ``offset``: where in the server's binary logs the archiving continues."""
    offset: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class Segment:
    """A binary log with consecutive, complete transactions."""

    timeline: int
    number: int
    before: str
    """The position before its first transaction."""
    contents: str
    newest_s: int
    """The latest time of its transactions."""
    events: tuple[str, ...]
    """The scheduled events that were enabled when it was archived."""
    stream: Stream


@dataclass(frozen=True, slots=True, kw_only=True)
class Backup:
    """One finished run of mariadb-backup."""

    label: str
    type: str
    parent: str
    is_substitute: bool
    """Whether it is full only because an incremental one was impossible."""
    start_s: int
    stop_s: int
    history: str
    server: int
    lsn: int
    timeline: int
    segment: int
    """The last segment of ``timeline`` before the backup began."""
    lineage: str
    version: str
    settings: Mapping[str, str]
    """The options without which no server can use the data."""
    size_bytes: int
    stream: Stream

    @property
    def is_counted(self) -> bool:
        """Whether it counts for the retention and for the schedule of full backups."""
        return self.type == "full" and not self.is_substitute

    def leads_to(self, timeline: Timeline) -> bool:
        """Return whether the timeline has all its transactions."""
        return History.parse(timeline.history).contains(History.parse(self.history).position)

    def is_current(self, timeline: Timeline) -> bool:
        """Return whether everything from here to the end of the timeline was archived."""
        return self.leads_to(timeline) and History.parse(self.history).contains(History.parse(timeline.floor))


@dataclass(frozen=True, slots=True, kw_only=True)
class Restore:
    """The moment at which a restore abandoned a timeline."""

    abandoned: int
    at_s: int


def common(one: History, other: History) -> History:
    """Return the transactions that both histories have."""
    theirs = {(gtid.domain, gtid.server): gtid for gtid in other.gtids}
    shared = [min(gtid, theirs[gtid.domain, gtid.server]) for gtid in one.gtids if (gtid.domain, gtid.server) in theirs]
    return History.parse(*map(str, shared))
