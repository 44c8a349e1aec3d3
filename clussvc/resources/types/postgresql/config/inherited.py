"""Adapts the configuration files in a base backup of an external primary to this cluster."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from clussvc.resources.types.postgresql.config.settings import AT_LEAST_PRIMARY, RESERVED
from clussvc.resources.types.postgresql.server.conf_files import AUTO_CONF, quoted, read_settings
from clussvc.resources.types.postgresql.server.layout import ReplicaLayout
from clussvc.system.guarded import GuardedPath

OF_THE_SOURCE: Final = RESERVED | {
    *("ident_file", "external_pid_file", "cluster_name", "promote_trigger_file", "synchronized_standby_slots"),
    *("archive_mode", "archive_command", "archive_library", "archive_cleanup_command", "restore_command"),
}
"""These would name the source's files, or would write to its archive."""
DEFAULT_FILES: Final = {"pg_hba.conf": "host all all samenet scram-sha-256\n", "pg_ident.conf": ""}


def adapt_inherited(layout: ReplicaLayout, data: GuardedPath, control: Mapping[str, str]) -> list[str]:
    """Merge the source's settings into one postgresql.conf. Return the files that the backup lacked, as on Debian."""
    lacking = [name for name in ("postgresql.conf", *DEFAULT_FILES) if not (data / name).is_file()]
    settings = read_settings(data / "postgresql.conf", data / AUTO_CONF, user=layout.user)
    # The source may have set these on its command line.
    recorded = {**AT_LEAST_PRIMARY, "wal_level": "wal_level", "track_commit_timestamp": "track_commit_timestamp"}
    settings |= {name: control[f"{field} setting"] for name, field in recorded.items()}
    kept = (name for name in settings if name not in OF_THE_SOURCE and not name.startswith("recovery_"))
    lines = ["# The settings of the source at the time of the base backup."]
    lines += [f"{name} = {quoted(settings[name])}" for name in kept]
    files = {"postgresql.conf": "\n".join([*lines, ""]), AUTO_CONF: ""}
    for name, text in (files | {name: DEFAULT_FILES[name] for name in lacking if name in DEFAULT_FILES}).items():
        layout.write(f"{data.name}/{name}", text, durable=True)
    return lacking
