"""The archive_command that the cluster manages, for pgBackRest or another tool."""

from __future__ import annotations

import shlex
from collections.abc import Mapping

from clussvc.model.monitor_messages import PropertyValue
from clussvc.resources.types.postgresql.backup import pgbackrest
from clussvc.resources.types.postgresql.server.layout import STANDBY_MARK


def managed_archive_command(values: Mapping[str, PropertyValue]) -> str:
    """Return the value of archive_command, or an empty string if no backup tool is configured.

    It fails on a replica that was promoted by hand. A restore would follow that server's timeline, and its files could
    take the names that the next real primary needs.
    """
    own = str(values.get("BackupArchiveCommand") or "")
    command = pgbackrest.archive_command(values) if pgbackrest.is_configured(values) else own
    mark = shlex.quote(f"{values['Folder']}/{STANDBY_MARK}").replace("%", "%%")
    refusal = "echo Not archiving: this server was promoted outside the cluster. >&2; exit 1"
    return command and f"if [ -e {mark} ] && [ ! -e standby.signal ]; then {refusal}; fi; {command}"
