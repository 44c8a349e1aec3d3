"""The contents of a pgBackRest stanza: its databases, backups and timelines."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from clussvc.resources.types.postgresql.server.timelines import offset_of, parse_history


@dataclass(frozen=True, slots=True, kw_only=True)
class Backup:
    """One finished backup. Times are Unix times, rounded down."""

    label: str
    type: str
    archive: str
    """The ``id`` of the archive that has its WAL."""
    start_s: int
    stop_s: int
    timeline: int
    stop_offset: int
    size_bytes: int
    stored_bytes: int
    page_errors: bool = False

    def leads_to(self, timeline: int, ancestors: Mapping[int, int]) -> bool:
        """Return whether a recovery from this backup can follow that timeline."""
        return self.timeline == timeline or self.stop_offset <= ancestors.get(self.timeline, -1)


@dataclass(frozen=True, slots=True, kw_only=True)
class Archive:
    """The WAL of one database. A major upgrade adds another archive to the stanza."""

    id: str
    system: str
    version: str
    last_segment: str


@dataclass(frozen=True, slots=True, kw_only=True)
class History:
    """An archived timeline history file."""

    text: str = ""
    archived_s: int = 0

    @property
    def ancestors(self) -> dict[int, int]:
        """The offset at which each earlier timeline was left."""
        return parse_history(self.text)

    def continues(self, timeline: int) -> bool:
        """Return whether only changes of primary, and no point-in-time recovery, lead here from that timeline."""
        later = (line for line in self.text.splitlines() if max(parse_history(line), default=0) >= timeline)
        return timeline in self.ancestors and all("no recovery target" in line for line in later)


@dataclass(frozen=True, slots=True, kw_only=True)
class Catalog:
    """The archives and backups of a stanza, oldest first. There is no archive if the stanza does not exist."""

    archives: tuple[Archive, ...]
    backups: tuple[Backup, ...]

    @classmethod
    def of(cls, info: Mapping[str, Any]) -> Catalog:
        """Read one stanza of ``pgbackrest info --output=json``."""
        ends = {each["database"]["id"]: each["max"] for each in info["archive"]}
        archives = {
            each["id"]: Archive(
                id=f"{each['version']}-{each['id']}",
                system=str(each["system-id"]),
                version=each["version"],
                last_segment=ends.get(each["id"]) or "",
            )
            for each in info["db"]
        }
        backups = tuple(
            Backup(
                label=each["label"],
                type=each["type"],
                archive=archives[each["database"]["id"]].id,
                start_s=each["timestamp"]["start"],
                stop_s=each["timestamp"]["stop"],
                timeline=int(each["archive"]["stop"][:8], 16),
                stop_offset=offset_of(each.get("lsn", {}).get("stop", "0/0")),
                size_bytes=each["info"]["size"],
                stored_bytes=each["info"]["repository"]["delta"],
                page_errors=bool(each.get("error")),
            )
            for each in info["backup"]
            if each["archive"]["stop"]  # An offline backup has no WAL position.
        )
        return cls(archives=tuple(archives[each] for each in sorted(archives)), backups=backups)

    def leading_to(self, timeline: int, ancestors: Mapping[int, int], archive: Archive | None = None) -> list[Backup]:
        """Return the backups from which a timeline can be recovered, by default in the current archive."""
        own = (each for each in self.backups if each.archive == (archive or self.archives[-1]).id)
        return [each for each in own if each.leads_to(timeline, ancestors)]
