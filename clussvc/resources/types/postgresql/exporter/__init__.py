"""Metrics that only replicated PostgreSQL databases have. A figure that is unknown or stale has no series."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from prometheus_client.core import Metric

from clussvc.admin.access import ClusterAccess
from clussvc.admin.metrics.builder import FamilyBuilder
from clussvc.admin.metrics.health import HealthStatus
from clussvc.diagnostics.assessment import Assessment
from clussvc.resources.types.postgresql.exporter.health_check import database_health
from clussvc.resources.types.postgresql.report import MODES, databases, mode_of

PATHS: Final = "/postgresql/GROUP/primary, /postgresql/GROUP/replica?lag=LIMIT: whether the server here has that role"
_OF_NODES: Final = (
    ("streaming", "replica_streaming", 1, "Whether the PostgreSQL replica receives WAL from its primary."),
    ("replay_paused", "replica_replay_paused", 1, "Whether the replay of WAL is paused."),
    ("delay_ms", "replica_delay_seconds", 1000, "The configured delay of a delayed replica."),
    ("clone_percent", "replica_clone_ratio", 100, "The progress of a replica that is being cloned, from 0 to 1."),
    ("timeline", "postgresql_timeline", 1, "The timeline that the server writes or receives."),
    ("server_version", "postgresql_server_version", 1, "The server_version_num of the server."),
    ("archive_backlog", "postgresql_archive_backlog_files", 1, "WAL files on the node that wait to be archived."),
    ("archive_backlog_age_s", "postgresql_archive_backlog_seconds", 1, "The age of the oldest unarchived WAL file."),
)
"""The figure, the metric, the divisor between them, and the help text."""
_OF_DATABASES: Final = (
    ("last_backup_s", "postgresql_last_backup_timestamp_seconds", "The time of the last backup of any type."),
    ("last_full_backup_s", "postgresql_last_full_backup_timestamp_seconds", "The time of the last full backup."),
    ("backup_failed", "postgresql_backup_failed", "Whether the last attempt of a scheduled backup failed."),
)


def metrics(found: Assessment) -> Iterator[Metric]:
    """Yield the families."""
    config, build = found.config, FamilyBuilder(found.config.name)
    services = [
        ((config.groups[each.primary.group].name, each.primary.name), each) for each in databases(found.replications)
    ]
    modes = [(*labels, mode, mode == mode_of(each)) for labels, each in services for mode in MODES]
    yield build.gauge("postgresql_durability", "1 for the configured durability mode.", "group resource mode", modes)
    blocked = [(*labels, each.blocks_commits) for labels, each in services]
    text = "Whether strict mode blocks commits because too few replicas are in sync."
    yield build.gauge("postgresql_commits_blocked", text, "group resource", blocked)
    configured = [(*labels, bool(each.properties.get("BackupStanza"))) for labels, each in services]
    yield build.gauge("postgresql_backups_configured", "Whether backups are set up.", "group resource", configured)
    for figure, name, text in _OF_DATABASES:
        newest = [(*labels, max(values)) for labels, each in services if (values := each.reported(figure))]
        yield build.gauge(name, text, "group resource", newest)
    nodes = [((*labels, one.node.name), one.figures) for labels, each in services for one in each.replicas]
    for figure, name, divisor, text in _OF_NODES:
        rows = [(*labels, figures[figure] / divisor) for labels, figures in nodes if figure in figures]
        yield build.gauge(name, text, "group resource node", rows)


def health_check(access: ClusterAccess, path: str, query: str) -> HealthStatus:
    """Answer a load balancer's request below ``/postgresql/``."""
    config, view = access.config(), access.view()
    figures = access.figures([node for node in config.nodes.values() if node.id == view.node])
    return database_health(config, view, figures, path, query)
