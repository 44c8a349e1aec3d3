"""Metrics of the backups of MariaDB databases. A figure that is unknown or stale has no series."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from prometheus_client.core import Metric

from clussvc.admin.metrics.builder import FamilyBuilder
from clussvc.diagnostics.assessment import Assessment
from clussvc.resources.types.mariadb.values import PRIMARY_TYPE

_FIGURES: Final = (
    ("last_backup_s", "mariadb_last_backup_timestamp_seconds", "The time of the last backup of any type."),
    ("last_full_backup_s", "mariadb_last_full_backup_timestamp_seconds", "The time of the last full backup."),
    ("backup_failed", "mariadb_backup_failed", "Whether the last attempt to archive or to back up failed."),
    ("archive_backlog_age_s", "mariadb_archive_backlog_seconds", "How late the archiving of the binary log is."),
)


def metrics(found: Assessment) -> Iterator[Metric]:
    """Yield the families."""
    build = FamilyBuilder(found.config.name)
    services = {
        (found.config.groups[service.primary.group].name, service.primary.name): service
        for service in found.replications
        if service.primary.type == PRIMARY_TYPE
    }
    configured = [(*labels, bool(service.properties.get("BackupStanza"))) for labels, service in services.items()]
    yield build.gauge("mariadb_backups_configured", "Whether backups are set up.", "group resource", configured)
    for figure, name, text in _FIGURES:
        reported = {labels: service.reported(figure) for labels, service in services.items()}
        rows = [(*labels, max(values)) for labels, values in reported.items() if values]
        yield build.gauge(name, text, "group resource", rows)
