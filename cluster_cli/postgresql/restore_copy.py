"""The new group of ``cluster postgresql restore --into``."""

from __future__ import annotations

import re
from collections.abc import Mapping
from pathlib import PurePosixPath
from typing import Any, Final

from clussvc import api
from cluster_cli import commands
from cluster_cli.commands.secret_values import Values
from cluster_cli.postgresql.data_exchange import DataExchange, recorded_in_sync
from cluster_cli.postgresql.database import Database, failure
from cluster_cli.session import UsageError

_NOT_INHERITED: Final = re.compile(r"\s*(archive_|restore_command|recovery_|max_logical_replication_workers)", re.I)
"""With these settings, a copy would write into the archive of the original or take changes that are meant for it."""


def group_exists(source: Database, name: str) -> bool:
    """Return whether the cluster has a group of this name."""
    return any(each["name"].casefold() == name.casefold() for each in source.session.call(api.group.status()))


def create_group(source: Database, name: str, node: str, given: Mapping[str, Any]) -> None:
    """Create an empty database group. With --dry-run, only check it."""
    if not given["address"] or not given["port"]:
        raise UsageError("--into needs --address and --port for the new group.")
    directory = given["folder"] or f"/var/lib/postgresql/{name}"
    for each in source.nodes:
        if each["up"]:
            source.job(each["name"], "restore.check_directory", directory=directory)
    values = {"address": given["address"], "port": str(given["port"]), "folder": directory, "new": "0"}
    if log := source.properties().get("LogFile"):
        log = str(PurePosixPath(log).with_name(f"postgresql-{name.replace('/', '_')}.log"))
    values["log"] = log or ""
    session = source.session
    as_json, session.json = session.json, True  # This leaves out the template's advice to start the group.
    try:
        commands.group_creation.from_template(session, name, node, Values(), "postgresql-ha", values)
    finally:
        session.json = as_json


def require_unused(exchange: DataExchange) -> None:
    """Refuse a group that is more than the empty result of an earlier attempt."""
    database = exchange.database
    values = database.properties()
    configured = any(values.get(name) for name in ("BackupStanza", "BackupCommand", "BackupArchiveCommand", "Standby"))
    if configured or recorded_in_sync(database) or any(each["version"] for each in exchange.states.values()):
        raise failure(f"The group {database.group} already has a database. Give --into a new name.", "data-exists")


def inherit(source: Database, copy: Database, *, same_version: bool) -> None:
    """Stop the empty group, and give it the settings, access rules and certificates of the original."""
    copy.session.on_risk = "proceed"
    for group in (copy.group, copy.replica_group):
        copy.change_group("offline", group)
    theirs, own = source.properties(), copy.properties()
    names = ("Settings", "Access", "User", *(["ProgramFolder"] if same_version else []))
    values = {name: own.get(name) or theirs.get(name) or None for name in names}
    values["Settings"] = [each for each in values["Settings"] or () if not _NOT_INHERITED.match(each)] or None
    if theirs.get("TlsCertificate") and not own.get("TlsCertificate"):
        values |= {name: theirs.get(name) or None for name in ("TlsCertificate", "TlsKey", "TlsAuthority")}
        values["TlsServerName"] = theirs.get("TlsServerName") or theirs.get("LeaderAddress", "")
    copy.set({name: value for name, value in values.items() if value or own.get(name)})
