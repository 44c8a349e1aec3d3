"""The options that name a pgBackRest repository, and the formatting that the backup commands share."""

from __future__ import annotations

import re
from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Any

from cluster_cli.commands import properties
from cluster_cli.commands.declaration import option, together
from cluster_cli.commands.kinds import (
    SETTING,
    TEXT,
    Word,
)
from cluster_cli.commands.secret_values import read_files
from cluster_cli.postgresql.database import Database, failure
from cluster_cli.session import UsageError

OPTIONS = ("repository", "stanza", "options", "secret_files")


repository_options = together(
    option("--repository", Word("path"), "A directory that all nodes share, or the path in an object store."),
    option("--stanza", TEXT, "The name of the database in the repository; by default that of the group."),
    option("--option", SETTING, "A pgBackRest option; NAME= removes it. Can be repeated.", "options", many=True),
    properties.SECRET_FILE,
)


def options_in(values: Mapping[str, Any]) -> dict[str, str]:
    """Return the property BackupOptions by name."""
    pairs = (each.partition("=") for each in values.get("BackupOptions") or ())
    return {name.strip(): value.strip() for name, _, value in pairs}


def location_of(values: Mapping[str, Any]) -> list[str]:
    """Return what identifies the stanza that these properties name."""
    options = options_in(values)
    names = ("path", "s3-endpoint", "s3-bucket", "gcs-bucket", "azure-container", "sftp-host")
    return [values.get("BackupStanza") or "", *(options.get(f"repo1-{name}", "").rstrip("/") for name in names)]


def repository_changes(group: str, present: Mapping[str, Any], given: Mapping[str, Any]) -> dict[str, Any]:
    """Return the properties that result from adding the command's options to the present ones."""
    from clussvc.resources.types.postgresql.backup.pgbackrest import REPEATABLE

    new = {each.name: each.text for each in given["options"]}
    options = options_in(present) | new
    old = (entry.partition("=") for entry in present.get("BackupOptions") or ())
    listed = [(name.strip(), value.strip()) for name, _, value in old if name.strip() not in new]
    listed += [(setting.name, setting.text) for setting in given["options"]]
    if given["repository"]:
        options["repo1-path"] = given["repository"].rstrip("/") or "/"
    if not options.get("repo1-path"):
        raise UsageError("Give the repository with --repository.")
    pairs = [(name, value) for name, value in options.items() if name not in REPEATABLE]
    pairs += [(name, value) for name, value in listed if name in REPEATABLE]
    changes = {
        "BackupStanza": given["stanza"] or present.get("BackupStanza") or re.sub(r"[^A-Za-z0-9_-]", "_", group),
        "BackupOptions": [f"{name}={value}" for name, value in pairs if value],
    }
    if given["secret_files"]:
        changes["BackupSecrets"] = [f"{one.name}={one.text}" for one in read_files(given["secret_files"])]
    return changes


def other_repository(group: str, given: Mapping[str, Any]) -> dict[str, Any]:
    """Return the properties for reading the repository that the options name; empty if they name none."""
    if not any(given[name] for name in OPTIONS):
        return {}
    return {"BackupSecrets": None, **repository_changes(group, {}, given)}


def no_backups(database: Database) -> Exception:
    """Return the error for a database without backups."""
    return failure(f"{database.group} has no backups configured. Run 'cluster postgresql setup-backups'.", "no-backups")


def await_operation(database: Database, operation: str, name: str) -> None:
    """Wait for an operation of ``Cluster.progress``, however long it takes."""
    database.session.watch(operation, name)
    ended = database.session.client.wait_for(operation, name)
    if ended["progress"] != "done":
        raise failure(f"{name}: {str(ended['why']).rstrip('.')}. Correct that, and repeat the command.")
    database.refresh()


def time_text(unix_s: float) -> str:
    """Format a time as ``restore --time`` accepts it. The result for 0 is empty."""
    return f"{datetime.fromtimestamp(unix_s, UTC):%Y-%m-%d %H:%M:%S} UTC" if unix_s else ""
