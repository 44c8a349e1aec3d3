"""The optional duties of a MariaDB replica."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from clussvc.model.resources.duties import Duty
from clussvc.plugin.replica_admin.backup_schedule import schedule_duties
from clussvc.plugin.sdk.duties import Values, WithDuties
from clussvc.resources.types.mariadb.backup import options
from clussvc.resources.types.mariadb.server import programs
from clussvc.resources.types.mariadb.server.layout import Layout

_CLONES = Duty(
    name="clones",
    consequence="that node can neither be rebuilt nor give its data to another",
    programs=programs.CLONES,
)
_BACKUPS = Duty(
    name="backups",
    consequence="that node can neither take, restore nor test backups",
    programs=programs.BACKUPS,
    property="BackupStanza",
)
_UPGRADES = Duty(
    name="upgrades",
    consequence="the system tables on that node are not upgraded when a newer server starts",
    programs=programs.UPGRADES,
)


class ReplicaDuties(WithDuties):
    """Clones, upgrades, and backups with their restores and tests."""

    @classmethod
    def optional_duties(cls, values: Values) -> Sequence[Duty]:
        """Return the duties that the properties turn on."""
        if not values.get("Folder"):
            return ()
        backups = [_BACKUPS, *schedule_duties(values)] if options.is_configured(values) else []
        return [_CLONES, _UPGRADES, *backups]

    @classmethod
    def absent_programs(cls, values: Values, names: Sequence[str]) -> Mapping[str, str]:
        """Look in ProgramFolder, or else in PATH."""
        layout = Layout.of(values)
        return {} if programs.absent(layout, programs.SERVER) else programs.absent(layout, names)
