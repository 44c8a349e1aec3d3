"""The arguments ``repository``, ``stanza``, ``options`` and ``secrets``, which name a backup repository."""

from __future__ import annotations

import re
from collections.abc import Mapping
from datetime import UTC, datetime, tzinfo
from typing import Any, Final

from clussvc.api.engine.cluster import Failed
from clussvc.model.resources.data.backup_options import (
    CIPHER,
    NO_CIPHER,
    PASSPHRASE,
    cipher_of,
    has_passphrase,
    pairs_in,
)
from clussvc.model.resources.replicas import REPEATABLE_BACKUP_OPTIONS
from clussvc.model.user_input.time_zones import find_zone, unknown_zone
from clussvc.model.win32 import Win32
from clussvc.plugin.replica_admin.operations.database import usage_error

ARGUMENTS: Final = ("repository", "stanza", "options", "secrets")
HOOKS: Final = {"command": "BackupCommand", "archive_command": "BackupArchiveCommand"}
BACKUP_TYPES: Final = {"full": "full", "diff": "differential", "incr": "incremental"}


def require_pairs(given: Mapping[str, Any]) -> None:
    """Refuse options and secrets that are not of the form NAME=VALUE."""
    for name in ("options", "secrets"):
        if not all(re.match(r"[^=]+=", entry) for entry in given[name] or ()):
            raise usage_error(f"Each of the {name} must have the form NAME=VALUE.")


def location_of(values: Mapping[str, Any]) -> list[str]:
    """Return what identifies the stanza that these properties name."""
    options = dict(pairs_in(values.get("BackupOptions")))
    names = ("path", "s3-endpoint", "s3-bucket", "gcs-bucket", "azure-container", "sftp-host")
    return [values.get("BackupStanza") or "", *(options.get(f"repo1-{name}", "").rstrip("/") for name in names)]


def repository_changes(
    group: str, present: Mapping[str, Any], given: Mapping[str, Any], cipher: str = "aes-256-cbc"
) -> dict[str, Any]:
    """Return the properties that result from adding the arguments to the present ones.

    A passphrase implies ``cipher``, because pgBackRest would ignore it without one.
    """
    require_pairs(given)
    old, new = pairs_in(present.get("BackupOptions")), pairs_in(given["options"])
    options = dict(old + new)
    if given.get("unencrypted"):
        options[CIPHER] = NO_CIPHER
    elif has_passphrase(given["secrets"]) and CIPHER not in dict(new) and cipher_of(present) in ("", NO_CIPHER):
        options[CIPHER] = cipher
    listed = [(name, value) for name, value in old if name not in dict(new)] + new
    if given["repository"]:
        options["repo1-path"] = given["repository"].rstrip("/") or "/"
    if not options.get("repo1-path"):
        raise usage_error("Give the repository with --repository.")
    pairs = [(name, value) for name, value in options.items() if name not in REPEATABLE_BACKUP_OPTIONS]
    pairs += [(name, value) for name, value in listed if name in REPEATABLE_BACKUP_OPTIONS]
    changes = {
        "BackupStanza": given["stanza"] or present.get("BackupStanza") or re.sub(r"[^A-Za-z0-9_-]", "_", group),
        "BackupOptions": [f"{name}={value}" for name, value in pairs if value],
    }
    if given["secrets"]:
        changes["BackupSecrets"] = given["secrets"]
    return changes


def require_encryption_choice(present: Mapping[str, Any], changes: Mapping[str, Any], *, unencrypted: bool) -> None:
    """Refuse a new stanza without a passphrase or the choice against one. One that is in use may stay as it is."""
    wanted = {**present, **changes}
    if not wanted.get("BackupStanza"):
        return
    if unencrypted and has_passphrase(changes.get("BackupSecrets")):
        raise usage_error(f"--unencrypted cannot be combined with the secret {PASSPHRASE}.")
    is_encrypted = cipher_of(wanted) != "" and has_passphrase(wanted.get("BackupSecrets"))
    if is_encrypted or cipher_of(wanted) == NO_CIPHER or location_of(present) == location_of(wanted):
        return
    message = f"Backups have all data. Give a passphrase with --secret-file {PASSPHRASE}=FILE or choose --unencrypted."
    raise Failed(Win32.INVALID_PARAMETER, message, "encryption-not-chosen")


def other_repository(group: str, given: Mapping[str, Any]) -> dict[str, Any]:
    """Return the properties for reading the repository that the arguments name; empty if they name none."""
    if not any(given[name] for name in ARGUMENTS):
        return {}
    return {"BackupSecrets": None, **repository_changes(group, {}, given)}


def time_text(unix_s: float) -> str:
    """Format a time as ``restore --time`` accepts it. The result for 0 is empty."""
    return f"{datetime.fromtimestamp(unix_s, UTC):%Y-%m-%d %H:%M:%S} UTC" if unix_s else ""


def finished_backup(taken: Mapping[str, Any]) -> str:
    """Describe the result of the job ``backup.take``."""
    name = f"{BACKUP_TYPES[taken['type']]} backup {taken['label']}".strip()
    return f"The {name} finished at {time_text(taken['stop_s'])}."


def utc_time(text: str) -> str:
    """Convert a time with an offset or a zone to UTC. No zone is assumed, since client and server often differ."""
    found = re.fullmatch(r"(\d{4}-\d\d-\d\d[ T]\d\d:[\d:.]+) *(?:([+-][\d:]+|Z)|(UTC|\w+/[\w/+-]+))", text.strip())
    try:
        if found is None:
            raise ValueError(text)
        moment = datetime.fromisoformat(found[1] + (found[2] or ""))
        if found[3]:
            moment = moment.replace(tzinfo=_zone(found[3]))
        if moment.utcoffset() != moment.replace(fold=1).utcoffset():
            raise usage_error(f"--time {text!r} is ambiguous, because the clocks changed. Give its UTC offset.")
        return moment.astimezone(UTC).isoformat(" ")
    except ValueError, OverflowError:
        examples = "'2026-03-01 12:00:00+01' or '2026-03-01 12:00 Europe/Berlin'"
        raise usage_error(f"--time is {text!r}. Give a date, a time and a zone, as in {examples}.") from None


def _zone(name: str) -> tzinfo:
    zone = find_zone(name)
    if zone is None:
        raise usage_error(f"--time: {unknown_zone(name)}. A UTC offset, as in '2026-03-01 12:00:00+01', needs no zone.")
    return zone
