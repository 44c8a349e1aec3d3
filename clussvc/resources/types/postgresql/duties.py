"""The optional duties of a PostgreSQL replica."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from clussvc.model.resources.data.restore_tests import SCHEDULE, schedule_of
from clussvc.model.resources.duties import Duty
from clussvc.plugin.replica_admin.backup_schedule import schedule_duties
from clussvc.plugin.sdk.duties import Values, WithDuties
from clussvc.resources.types.postgresql.backup import pgbackrest
from clussvc.resources.types.postgresql.backup.tool import has_backups
from clussvc.resources.types.postgresql.replication.standby_cluster import is_standby_cluster
from clussvc.resources.types.postgresql.server import data_directory, programs
from clussvc.resources.types.postgresql.server.layout import ReplicaLayout

_BACKUPS = Duty(
    name="backups",
    consequence="that node can neither archive WAL nor take or restore backups",
    programs=programs.BACKUPS,
    property="BackupStanza",
)
_RESTORES = Duty(
    name="restores",
    consequence="a restore on that node cannot suggest a position in place of a refused target",
    programs=programs.RESTORES,
)
_RESTORE_TESTS = Duty(
    name="restore tests",
    consequence="restore tests on that node fail if the database has checksums",
    programs=programs.RESTORE_TESTS,
    property=SCHEDULE,
)
_PROMOTION = Duty(
    name="promotion",
    consequence="that node cannot prove that it has every commit of the source, so a promotion needs --force",
    programs=programs.STANDBY_CLUSTER,
    property="Standby",
)
_SOURCE_ARCHIVE = Duty(
    name="source repository",
    consequence="that node cannot read the backups and the archived WAL of the source",
    programs=programs.BACKUPS,
    property="SourceStanza",
)


class ReplicaDuties(WithDuties):
    """Backups, restores, restore tests, and the work of a standby cluster."""

    @classmethod
    def optional_duties(cls, values: Values) -> Sequence[Duty]:
        """Return the duties that the properties turn on."""
        duties = schedule_duties(values) if has_backups(values) else []
        if pgbackrest.is_configured(values):
            duties += [_BACKUPS, _RESTORES]
        if pgbackrest.is_configured(values) and schedule_of(values):
            duties.append(_RESTORE_TESTS)
        if is_standby_cluster(values):
            duties.append(_PROMOTION)
        if is_standby_cluster(values) and values.get("SourceStanza"):
            duties.append(_SOURCE_ARCHIVE)
        return duties

    @classmethod
    def absent_programs(cls, values: Values, names: Sequence[str]) -> Mapping[str, str]:
        """Look among the programs for the version of this node's data."""
        version = data_directory.version_of(ReplicaLayout.of(values).data) if values.get("Folder") else ""
        directory = data_directory.find_programs(str(values.get("ProgramFolder") or ""), version)
        return {} if programs.absent(directory, ["postgres"]) else programs.absent(directory, names)
