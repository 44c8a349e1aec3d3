"""Chooses the timeline and the backups for a point-in-time recovery."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime

from clussvc.model.errors import ClusterError
from clussvc.resources.types.postgresql.backup.catalog import Archive, Backup, Catalog, History
from clussvc.resources.types.postgresql.server.timelines import offset_of


@dataclass(frozen=True, slots=True, kw_only=True)
class Target:
    """What the administrator has asked for."""

    kind: str
    """One of time, lsn, name, xid and latest."""
    value: str = ""
    exclusive: bool = False
    timeline: int = 0
    backup: str = ""

    @property
    def unix_s(self) -> float:
        """The value of a time target."""
        return datetime.fromisoformat(self.value).timestamp()

    def settings(self) -> dict[str, str]:
        """Return the server settings. An LSN is the end of the WAL to keep, so the record there is left out."""
        if self.kind == "latest":
            return {}
        inclusive = "off" if self.exclusive or self.kind == "lsn" else "on"
        return {f"recovery_target_{self.kind}": self.value, "recovery_target_inclusive": inclusive}


@dataclass(frozen=True, slots=True, kw_only=True)
class RecoveryPlan:
    """How to reach a target."""

    target: Target
    archive: Archive
    histories: Mapping[int, History]
    timeline: int
    backups: Sequence[Backup]
    """The backups to try, in this order."""

    @property
    def history(self) -> History:
        """The history of the timeline that the recovery follows."""
        return self.histories.get(self.timeline, History())

    def timeline_at(self, offset: int) -> int:
        """Return the timeline on which a recovery that has replayed up to this offset meets its target."""
        needed = offset + (self.target.kind == "lsn")  # The record after the end must be read as well.
        return min((each for each, end in self.history.ancestors.items() if needed <= end), default=self.timeline)


def archive_for(catalog: Catalog, target: Target) -> Archive:
    """Return the archive with the target: the current one, unless the target precedes a major upgrade."""
    backups = [each for each in catalog.backups if target.kind == "time" and each.stop_s <= target.unix_s]
    if target.backup:
        backups = [each for each in catalog.backups if each.label == target.backup]
        if not backups:
            raise _refusal(f"there is no backup {target.backup!r}")
    return next((each for each in catalog.archives if backups and each.id == backups[-1].archive), catalog.archives[-1])


def plan_recovery(catalog: Catalog, histories: Mapping[int, History], target: Target, now_s: float) -> RecoveryPlan:
    """Plan a recovery, given the histories of ``archive_for``. Raises ClusterError(``bad-target``)."""
    archive = archive_for(catalog, target)
    own = [each for each in catalog.backups if each.archive == archive.id]
    if not own:
        raise _refusal("the repository has no backup of this database")
    if target.kind == "time" and target.unix_s > now_s:
        raise ClusterError("bad-target", f"{target.value} is in the future. Check its time zone, or use --latest")
    known = {*histories, *(each.timeline for each in own)}
    if target.timeline and target.timeline not in known:
        raise _refusal(f"the archive has no timeline {target.timeline}")
    timeline = target.timeline or (_branch_at(target.unix_s, own, histories) if target.kind == "time" else max(known))
    usable = catalog.leading_to(timeline, histories.get(timeline, History()).ancestors, archive)
    usable = [each for each in usable if target.backup in ("", each.label)]
    if not usable:
        raise _refusal(f"timeline {timeline} does not descend from {target.backup or 'any backup'}; try --timeline")
    backups = _attempts(usable[::-1], target)
    if not backups:
        first, which = usable[0], "chosen" if target.backup else "oldest"
        ended = f"{datetime.fromtimestamp(first.stop_s, UTC):%Y-%m-%d %H:%M:%S} UTC"
        raise _refusal(f"the target is before the end of the {which} backup, {first.label} of {ended}")
    return RecoveryPlan(target=target, archive=archive, histories=histories, timeline=timeline, backups=backups)


def _branch_at(unix_s: float, backups: Sequence[Backup], histories: Mapping[int, History]) -> int:
    """Return the last timeline of the branch that was in use at that time, even if a restore has abandoned it."""
    begun = [number for number, each in histories.items() if each.archived_s <= unix_s]
    live = max([backups[0].timeline, *begun, *(each.timeline for each in backups if each.stop_s <= unix_s)])
    return max((number for number, each in histories.items() if each.continues(live)), default=live)


def _attempts(newest_first: Sequence[Backup], target: Target) -> list[Backup]:
    if target.kind == "time":
        earlier = [each for each in newest_first if each.stop_s <= target.unix_s]
        # The end of a backup is known only to the second.
        return earlier[: 2 if earlier and target.unix_s < earlier[0].stop_s + 1 else 1]
    if target.kind == "lsn":
        return [each for each in newest_first if each.stop_offset <= offset_of(target.value)][:1]
    if target.kind == "latest":
        return [newest_first[0]]
    # Only a replay finds a name or a transaction, so go back in steps that double.
    return [each for rank, each in enumerate(newest_first, 1) if rank.bit_count() == 1 or rank == len(newest_first)]


def _refusal(problem: str) -> ClusterError:
    return ClusterError("bad-target", f"{problem}. 'cluster postgresql backups' shows what can be restored")
