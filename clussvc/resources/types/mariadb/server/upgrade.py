"""Runs mariadb-upgrade when a server first starts on data from an older release.

Each node upgrades its own data, outside the binary log and before it replicates. The history stays the same, and no
statement reaches a server of the older release.
"""

from __future__ import annotations

import re
from typing import Final

from clussvc.plugin.paths import GuardedPath
from clussvc.plugin.types import ClusterError, Resource, command
from clussvc.resources.types.mariadb.server import programs
from clussvc.resources.types.mariadb.server.process import NO_LIMIT_MS, Server

Version = tuple[int, ...]
_RECORDS: Final = ("mariadb_upgrade_info", "mysql_upgrade_info")


def upgrade_if_needed(resource: Resource, server: Server) -> None:
    """Upgrade the data of a started server. A failure is a warning, because the server mostly works without it."""
    running = _version_in(server.control.value("SELECT VERSION()"))
    recorded = _recorded_version(server.layout.data)
    resource.clear_warning("upgrade")
    if recorded >= running:
        return
    release = ".".join(map(str, running))
    is_new_series = recorded[:2] != running[:2]
    try:
        _run(resource, server, all_tables=is_new_series)
    except ClusterError as error:
        if error.code not in ("upgrade-failed", "program-not-found"):
            raise
        restart = command("resource", "restart", resource.name)
        problem = f"mariadb-upgrade to {release} failed: {error.message}"
        resource.raise_warning("upgrade", f"{problem}. Remove the cause, and run: {restart}")
    else:
        resource.report_event(f"mariadb-upgrade has upgraded the data to {release}")


def _version_in(text: str) -> Version:
    numbers = re.match(r"(\d{1,4})\.(\d{1,4})\.(\d{1,4})", text)
    return tuple(map(int, numbers.groups())) if numbers else ()


def _recorded_version(data: GuardedPath) -> Version:
    """Return the release that has created or last upgraded the data; empty if that is unknown."""
    records = [data / name for name in _RECORDS if (data / name).is_file()]
    texts = [record.read_text(encoding="ascii", errors="replace") for record in records]
    if not texts:
        # mariadb-backup does not copy the record, but notes the version of the server that it has copied.
        for note in data.glob("*backup_info"):
            content = note.read_text(encoding="ascii", errors="replace") if note.is_file() else ""
            texts += re.findall(r"^server_version = (.*)", content, re.MULTILINE)
    return max(map(_version_in, texts), default=())


def _run(resource: Resource, server: Server, *, all_tables: bool) -> None:
    layout = server.layout
    programs.require(layout, programs.UPGRADES)
    words = [layout.program("mariadb-upgrade"), f"--defaults-file={layout.folder / 'backup.cnf'}"]
    # Without --force it does nothing within a series, although such releases also correct system tables and views.
    words += ["--force", "--skip-write-binlog", "--silent", f"--tmpdir={layout.run}"]
    if not all_tables:
        words.append("--upgrade-system-tables")
    server.control.query("SET GLOBAL TRANSACTION READ WRITE")  # read_only still stops the applications.
    try:
        process = resource.start_process(words, user=layout.user, essential=False)

        def has_ended() -> bool:
            resource.report_waiting("mariadb-upgrade")
            return process.ended is not None

        resource.wait_until(has_ended, limit_ms=NO_LIMIT_MS)
    finally:
        server.control.query("SET GLOBAL TRANSACTION READ ONLY")
    if process.ended:
        raise ClusterError("upgrade-failed", " ".join(resource.last_output(300).split()))
