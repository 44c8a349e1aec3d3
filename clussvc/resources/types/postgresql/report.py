"""The status of a replicated PostgreSQL database: its durability, backups and archive, and the server on each node."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING, Final

from clussvc.diagnostics.rules.databases.replication import PRIMARY, Replica, Replication, pending_settings
from clussvc.model.config import Config
from clussvc.model.facts.replicas.exclusions import InAnotherSite
from clussvc.model.service_log.lines import format_duration
from clussvc.model.states import ResourceState
from clussvc.state.replication.exclusions import node_options
from clussvc.state.replication.possible_owners import impossible_owners

if TYPE_CHECKING:
    from clussvc.api.results.health import DatabaseServer, DatabaseStatus

PRIMARY_TYPE: Final = "PostgreSQL Leader"
SYNCHRONOUS: Final = "synchronous"
QUORUM: Final = "quorum"
ASYNCHRONOUS: Final = "asynchronous"
STANDBY: Final = "standby"
MODES: Final = (SYNCHRONOUS, QUORUM, ASYNCHRONOUS, STANDBY)


def databases(services: Iterable[Replication]) -> Iterator[Replication]:
    """Yield the services that are PostgreSQL databases."""
    return (service for service in services if service.primary.type == PRIMARY_TYPE)


def mode_of(service: Replication) -> str:
    """Return the configured durability mode."""
    if service.is_standby_cluster:
        return STANDBY
    values = service.primary.private
    return ASYNCHRONOUS if values.get("Asynchronous") else QUORUM if values.get("SynchronousCount") else SYNCHRONOUS


def _describe_mode(service: Replication) -> str:
    mode, values = mode_of(service), service.primary.private
    if mode in (STANDBY, ASYNCHRONOUS):
        return "standby cluster" if mode == STANDBY else mode
    count = f"any {values['SynchronousCount']}" if mode == QUORUM else "waits for the in-sync replicas"
    strict = service.durability.strict
    options = {count: True, "strict": strict, "remote_apply": service.properties.get("RemoteApply")}
    return f"synchronous ({', '.join(text for text, applies in options.items() if applies)})"


def database_report(config: Config, service: Replication, now_ms: int) -> DatabaseStatus:
    """Describe the database. A value that is unknown or stale is None."""
    backlogs, failed = service.reported("archive_backlog"), service.reported("backup_failed")
    return {
        "group": config.groups[service.primary.group].name,
        "replica_group": service.group.name,
        "at_ms": now_ms,
        "mode": mode_of(service),
        "durability": _describe_mode(service),
        "has_backups": bool(service.properties.get("BackupStanza")),
        "backup_failed": any(failed) if failed else None,
        "archive_backlog": sum(backlogs) if backlogs else None,
        "last_backup_s": max(service.reported("last_backup_s"), default=None),
        "last_full_backup_s": max(service.reported("last_full_backup_s"), default=None),
        "archive_backlog_age_s": max(service.reported("archive_backlog_age_s"), default=None),
        "nodes": [_node_row(config, service, each) for each in service.replicas],
    }


def _node_row(config: Config, service: Replication, replica: Replica) -> DatabaseServer:
    figures, options = replica.figures, node_options(config, service.primary, replica.node.id)
    version, position = figures.get("server_version"), figures.get("position")
    delay_ms = 1000 * options.delay_s or figures.get("delay_ms", 0)
    is_excluded = bool(replica.exclusion) and not options.delay_s
    is_barred = is_excluded and replica.node.id in impossible_owners(config, service.primary)
    notes = {
        f"delayed by {format_duration(int(delay_ms))}": delay_ms,
        "never promoted": options.never_promoted or is_barred,
        "never synchronous": options.never_synchronous,
        "other site": InAnotherSite.occurs_in(replica.exclusion),
        "restart pending": pending_settings(replica),
    }
    return {
        "node": replica.node.name,
        "address": replica.node.addresses[0],
        "role": replica.role,
        "state": _state(replica),
        "in_sync": replica.in_sync,
        "timeline": figures.get("timeline"),
        "lsn": f"{position >> 32:X}/{position & 0xFFFF_FFFF:X}" if position else None,
        "receive_lag_bytes": replica.lag_bytes if replica.role != PRIMARY else None,
        "receive_lag_ms": replica.lag_ms if replica.role != PRIMARY else None,
        "replay_lag_bytes": replica.replay_lag_bytes,
        "replay_lag_ms": replica.replay_lag_ms,
        "clone_percent": figures.get("clone_percent"),
        "version": f"{version // 10_000}.{version % 10_000}" if version else None,
        "notes": [text for text, applies in notes.items() if applies],
        "tls": replica.tls,
    }


def _state(replica: Replica) -> str:
    figures = replica.figures
    if not replica.node.up:
        return "node down"
    if replica.resource is None:
        return "no replica"
    if "clone_percent" in figures:
        return "cloning"
    if replica.resource.state is not ResourceState.ONLINE:
        return str(replica.resource.state.value).lower()
    if "in_recovery" not in figures:
        return "unknown"
    if not figures["in_recovery"]:
        return "running"
    if figures.get("replay_paused"):
        return "replay paused"
    return "streaming" if figures.get("streaming") else "not streaming"
