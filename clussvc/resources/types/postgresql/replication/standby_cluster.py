"""Standby cluster: all replicas follow an external primary or its WAL archive (the *source*), and none is promoted.

Every node connects to the source itself, so the loss of a node interrupts no other. The data are never rewound or
replaced automatically, because after a disaster they may be the only ones left.
"""

from __future__ import annotations

import re
import shlex
import time
from collections.abc import Iterator, Mapping
from functools import partial
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.resources.server_tls import ReplicationTls
from clussvc.plugin.types.base import Properties, update_warning
from clussvc.plugin.types.type_info import PropertyInfo
from clussvc.resources.types.postgresql.backup import pgbackrest
from clussvc.resources.types.postgresql.backup.repository import Repository
from clussvc.resources.types.postgresql.server.data_directory import running_with, system_identifier, version_of
from clussvc.resources.types.postgresql.server.layout import SLOT_PREFIX, ReplicaLayout, slot_of
from clussvc.resources.types.postgresql.server.worker import LocalServer, Worker

PASSWORD_FILE: Final = "source.password"  # noqa: S105 -- a file name
MARK: Final = "standby-cluster"
"""This file shows that the data have never been anything but a replica of the source."""
DISCONNECTED_WARNING_S: Final = 15.0
PARAMETERS: Final = re.compile(r"host|hostaddr|port|user|ssl(mode|cert|key|rootcert|crl)|target_session_attrs")


def source_tls(source: str) -> ReplicationTls:
    """Return how the value of Source protects the connection."""
    if not source:
        return ReplicationTls.UNKNOWN
    parameters = source_parameters(source)
    match parameters.get("sslmode"):
        case "verify-ca" | "verify-full":
            return ReplicationTls.VERIFIED
        case "require":
            return ReplicationTls.VERIFIED if "sslrootcert" in parameters else ReplicationTls.UNVERIFIED
        case "disable":
            return ReplicationTls.OFF
        case _:
            return ReplicationTls.OPTIONAL


def is_standby_cluster(values: Mapping[str, PropertyValue] | Properties) -> bool:
    """Return whether these properties of a replica describe a standby cluster."""
    return bool(values.get("Standby"))


def source_parameters(source: str) -> dict[str, str]:
    """Parse the property Source. Raises ValueError with a message that quotes no value."""
    pairs = [each.partition("=") for each in shlex.split(source)]
    parameters = {name: value for name, _, value in pairs}
    if "password" in parameters:
        raise ValueError("it must not contain the password, which belongs in SourcePassword")
    if not all(sign and PARAMETERS.fullmatch(name) for name, sign, _ in pairs) or not source.isprintable():
        raise ValueError("write it as 'host=HOST,HOST port=PORT user=USER', optionally with sslmode and its files")
    if not parameters.get("host") or not parameters.get("user"):
        raise ValueError("it needs host=HOST and user=USER")
    several = {"target_session_attrs": "read-write"} if "," in parameters["host"] else {}
    return {**several, "dbname": "postgres", "connect_timeout": "2", **parameters}


def source_slot(values: Mapping[str, PropertyValue], node: str) -> str:
    """Return the name of this node's replication slot on the source, or an empty string."""
    return f"{values['SourceSlot']}_{slot_of(node).removeprefix(SLOT_PREFIX)}" if values.get("SourceSlot") else ""


def repository_values(values: Mapping[str, PropertyValue]) -> Mapping[str, PropertyValue]:
    """Return the properties with the repository to read from under the names that :mod:`..backup.pgbackrest` uses."""
    if not is_standby_cluster(values):
        return values
    return {
        **values,
        **{f"Backup{name}": values.get(f"Source{name}") or "" for name in ("Stanza", "Options", "Secrets")},
    }


def conversion_problem(values: Mapping[str, PropertyValue]) -> str:
    """Return why the data on this node cannot belong to a standby cluster, or an empty string."""
    layout = ReplicaLayout.of(values)
    if not is_standby_cluster(values) or (layout.directory / MARK).exists() or not version_of(layout.data):
        return ""
    return (
        f"Standby is 1, but {layout.data} has a database of its own. Set Standby=0, or create the standby cluster in"
        " another directory with 'cluster postgresql follow'"
    )


class StandbyClusterWorker(Worker):
    """Configures where the replica gets its WAL, and warns when a source sends none."""

    properties = (
        PropertyInfo(
            name="Standby",
            kind="D",
            maximum=1,
            doc="1: a standby cluster, which follows Source or SourceStanza. 'cluster postgresql promote' ends that.",
            state="one-shot",
        ),
        PropertyInfo(name="Source", kind="S", doc="The external primary, as host=HOST,HOST port=PORT user=USER."),
        PropertyInfo(name="SourcePassword", kind="S", secret=True, doc="The password of the user in Source."),
        PropertyInfo(name="SourceSlot", kind="S", doc="If NAME, each node uses the slot NAME_node on the source."),
        PropertyInfo(name="SourceStanza", kind="S", doc="The pgBackRest stanza of the source, which is only read."),
        PropertyInfo(name="SourceOptions", kind="M", doc="Like BackupOptions, for SourceStanza.", syntax="settings"),
        PropertyInfo(
            name="SourceSecrets", kind="M", secret=True, doc="Like BackupSecrets, for SourceStanza.", syntax="settings"
        ),
    )
    interval_s = 2.0

    def __init__(self, server: LocalServer) -> None:
        super().__init__(server)
        self._checked_s = time.monotonic()
        self._replayed = ""

    @classmethod
    def check(cls, values: Mapping[str, PropertyValue]) -> Iterator[str]:
        """Check the form of the source."""
        if is_standby_cluster(values) and not (values.get("Source") or values.get("SourceStanza")):
            yield "Standby is 1, but there is nothing to follow. Set Source or SourceStanza"
        if is_standby_cluster(values) and values.get("BackupStanza"):
            yield "a standby cluster takes no backups. Promote it before you set BackupStanza"
        if is_standby_cluster(values):
            yield from (each.replace("Backup", "Source") for each in pgbackrest.problems(repository_values(values)))
        if not re.fullmatch(r"[a-z0-9_]{0,30}", str(values.get("SourceSlot") or "")):
            yield "SourceSlot may have up to 30 lower-case letters, digits and underscores"
        try:
            if values.get("Source"):
                source_parameters(str(values["Source"]))
        except ValueError as error:
            yield f"Source is invalid: {error}"

    def prepare(self) -> None:
        """Write the credentials for the source, or remove them after the promotion."""
        values, layout = self.server.values, self.server.layout
        if problem := conversion_problem(values):
            raise ClusterError("bad-property", problem)
        if not is_standby_cluster(values):
            if (layout.directory / PASSWORD_FILE).exists() and not pgbackrest.is_configured(values):
                (layout.directory / pgbackrest.CONFIG).unlink(missing_ok=True)
            if (layout.directory / MARK).exists() and layout.has_data:
                (layout.data / "pg_tblspc").chmod(0o700)
            (layout.directory / PASSWORD_FILE).unlink(missing_ok=True)
            return
        layout.write(MARK, "", durable=True)
        escaped = re.sub(r"([\\:])", r"\\\1", str(values.get("SourcePassword") or ""))
        layout.write(PASSWORD_FILE, f"*:*:*:*:{escaped}\n")
        if values.get("SourceStanza"):
            layout.write(pgbackrest.CONFIG, pgbackrest.config_text(repository_values(values)))

    def settings(self) -> dict[str, str]:
        """Return the slot and the retry interval, which is short only within the cluster."""
        values, node = self.server.values, self.server.resource.node_name
        if not is_standby_cluster(values):
            return {"primary_slot_name": slot_of(node), "wal_retrieve_retry_interval": "100ms"}
        settings = {"primary_slot_name": source_slot(values, node), "wal_retrieve_retry_interval": "2s"}
        if values.get("SourceStanza"):
            settings["restore_command"] = pgbackrest.standby_restore_command(repository_values(values))
        return settings

    def before_start(self) -> None:
        """Keep a replayed CREATE TABLESPACE from linking to the files of a source on the same machine."""
        data = self.server.layout.data
        if is_standby_cluster(self.server.values) and running_with(system_identifier(data)):
            (data / "pg_tblspc").chmod(0o500)

    def poll(self) -> None:
        """Warn of a source that sends nothing."""
        server = self.server
        if not is_standby_cluster(server.values):
            if server.is_primary or server.is_streaming:
                (server.layout.directory / MARK).unlink(missing_ok=True)
            server.resource.clear_warning("source")
        elif server.is_streaming or not server.layout.has_data:
            self._checked_s = time.monotonic()
            server.resource.clear_warning("source")
        elif time.monotonic() - self._checked_s > DISCONNECTED_WARNING_S:
            self._checked_s = time.monotonic()
            update_warning(server.resource, "source", self._problem())

    def _problem(self) -> str:
        server, values = self.server, self.server.values
        with server.layout.connect() as session:
            before, self._replayed = self._replayed, session.query("select pg_last_wal_replay_lsn()")[0][0]
        if before and before != self._replayed:
            return ""
        if values.get("Source"):
            return (
                "the standby does not stream from its source; the server log has the cause. If the source has removed"
                " WAL that it needs or has diverged from it, run 'cluster postgresql rebuild' for this node"
            )
        run = partial(server.resource.run, user=server.layout.user, limit_ms=120_000)
        try:
            Repository(repository_values(values), run).catalog(system=str(system_identifier(server.layout.data)))
        except ClusterError as error:
            return f"the standby gets no WAL: {error.message}"
        return ""
