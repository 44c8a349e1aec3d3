"""The pgBackRest configuration and command lines of a replicated database."""

from __future__ import annotations

import re
import shlex
import subprocess
from collections.abc import Iterator, Mapping
from typing import Final

from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.resources.replicas import REPEATABLE_BACKUP_OPTIONS
from clussvc.plugin import masking
from clussvc.plugin.sdk.server import listed
from clussvc.resources.types.postgresql.config.sessions import session_options
from clussvc.resources.types.postgresql.server import data_sets
from clussvc.resources.types.postgresql.server.data_directory import version_of
from clussvc.resources.types.postgresql.server.layout import ReplicaLayout
from clussvc.system.cancellation import raise_if_aborted
from clussvc.system.guarded import GuardedPath

CONFIG: Final = "pgbackrest.conf"
STATE: Final = "pgbackrest"
"""The subdirectory of Folder for locks, the spool and logs."""
DEFAULTS: Final = {
    "repo1-retention-full": "2",
    "repo1-retention-history": "400",  # Days. By default, the manifests of expired backups stay for ever.
    "repo1-bundle": "y",
    "compress-type": "lz4",
    "start-fast": "y",
    "resume": "n",  # Locks are local, so a former primary could still be writing to the unfinished backup.
    "log-level-file": "warn",  # Nothing rotates these files.
}
VERSION_MIN: Final = (2, 39)
"""The first version with repo1-bundle."""
VERSION_TIMEOUT_S: Final = 5.0
_SECRET: Final = re.compile(r"repo1-(.*-(pass|passphrase|secret|token|customer-key)|s3-key|azure-key)")
_REFUSED: Final = {
    r"(pg|db)\d+-.*|(lock|spool|log)-path|log-level-(console|stderr)|log-timestamp|stanza|config.*"
    r"|link-.*|tablespace-map.*|recovery-option|backup-standby": "which the cluster sets itself. Remove it",
    r"archive-(push-)?queue-max": "which drops WAL and leaves a gap in the archive. Remove it",
    r"repo1-host.*": "but a repository host runs its backups itself. Use BackupCommand and BackupArchiveCommand",
    r"repo(?!1-)\d*-.*": "but the cluster manages one repository. Use the prefix repo1-",
}


def is_configured(values: Mapping[str, PropertyValue]) -> bool:
    """Return whether the cluster manages pgBackRest for the replica with these properties."""
    return bool(values.get("BackupStanza"))


def command(values: Mapping[str, PropertyValue], *arguments: str) -> list[str]:
    """Return a pgBackRest command line. It must run as the server's user."""
    return ["pgbackrest", f"--config={values['Folder']}/{CONFIG}", f"--stanza={values['BackupStanza']}", *arguments]


def session_command(values: Mapping[str, PropertyValue], *arguments: str) -> list[str]:
    """Like ``command``, for a command that may connect to the server."""
    options = session_options(version_of(ReplicaLayout.of(values).data))
    return ["env", f"PGOPTIONS={options}", *command(values, *arguments)]


def version_problems() -> list[str]:
    """Return the problem if the installed pgBackRest is known to be too old."""
    raise_if_aborted()
    try:
        done = subprocess.run(
            ["pgbackrest", "version"], capture_output=True, text=True, timeout=VERSION_TIMEOUT_S, check=False
        )
    except OSError, subprocess.TimeoutExpired:
        return []
    version = re.search(r"(\d+)\.(\d+)", done.stdout)
    if not version or (int(version[1]), int(version[2])) >= VERSION_MIN:
        return []
    return [f"pgBackRest {version[0]} is too old. Install version {VERSION_MIN[0]}.{VERSION_MIN[1]} or later"]


def restore_command(values: Mapping[str, PropertyValue], *options: str) -> str:
    """Return the value of restore_command."""
    return shlex.join(command(values, *options, "archive-get")).replace("%", "%%") + ' %f "%p"'


def standby_restore_command(values: Mapping[str, PropertyValue]) -> str:
    """Return restore_command for a standby, which goes on without pgBackRest. The status 127 would stop the server."""
    return f"command -v pgbackrest >/dev/null || exit 1; {restore_command(values)}"


def archive_command(values: Mapping[str, PropertyValue]) -> str:
    """Return the value of archive_command."""
    return shlex.join(command(values, "archive-push")).replace("%", "%%") + ' "%p"'


def pairs(values: Mapping[str, PropertyValue], name: str) -> dict[str, str]:
    """Return the NAME=VALUE entries of a list property."""
    return {key.strip(): value.strip() for key, _, value in (each.partition("=") for each in listed(values, name))}


def problems(values: Mapping[str, PropertyValue]) -> Iterator[str]:
    """Yield the problems of the stanza and its options. No problem quotes a value, which could be a secret."""
    stanza = str(values.get("BackupStanza") or "")
    if stanza == "global" or not re.fullmatch(r"(\w[\w-]{0,99})?", stanza, re.ASCII):
        yield f"BackupStanza is {stanza!r}; use letters, digits, - and _, and not the name global"
    for list_name in ("BackupOptions", "BackupSecrets"):
        for number, each in enumerate(listed(values, list_name), 1):
            found = re.fullmatch(r"([a-z][a-z0-9-]*) *= *\S.*", each)
            if not found or not each.isprintable():
                yield f"entry {number} of {list_name} is malformed; write a pgBackRest option as NAME=VALUE on one line"
                continue
            name = found[1]
            yield from (f"{list_name} has {name}, {why}" for rule, why in _REFUSED.items() if re.fullmatch(rule, name))
            if list_name == "BackupOptions" and _SECRET.fullmatch(name):
                yield f"BackupOptions has the secret {name}; put it into BackupSecrets, with --secret-file"
    if stanza and not pairs(values, "BackupOptions").get("repo1-path", "").startswith("/"):
        yield "BackupOptions names no repository; give an absolute path as repo1-path (--repository)"


def config_text(values: Mapping[str, PropertyValue], state: GuardedPath | None = None) -> str:
    """Return the configuration file, with its secrets. ``state`` is an existing directory for locks, spool and logs."""
    layout = ReplicaLayout.of(values)
    general = {
        **DEFAULTS,
        **pairs(values, "BackupOptions"),
        **pairs(values, "BackupSecrets"),
        **dict.fromkeys(("lock-path", "spool-path", "log-path"), state or layout.directory / STATE),
    }
    server = {"path": layout.data, "socket-path": layout.directory, "port": layout.port, "user": layout.user}
    lines = ["# The cluster writes this file from BackupOptions and BackupSecrets.", "[global]"]
    lines += [f"{name}={value}" for name, value in general.items() if name not in REPEATABLE_BACKUP_OPTIONS]
    given = (entry.partition("=") for name in ("BackupOptions", "BackupSecrets") for entry in listed(values, name))
    lines += [
        f"{name.strip()}={value.strip()}" for name, _, value in given if name.strip() in REPEATABLE_BACKUP_OPTIONS
    ]
    lines += ["", f"[{values['BackupStanza']}]", *(f"pg1-{name}={value}" for name, value in server.items()), ""]
    return "\n".join(lines)


def restore_arguments(
    layout: ReplicaLayout, label: str, *, backup: str, tablespaces: Mapping[str, GuardedPath], wal: GuardedPath | None
) -> list[str]:
    """Create the directories of a labelled data set, and return the arguments that restore a backup into it.

    ``tablespaces`` (by OID) and ``wal`` are the locations that the set will have when it is in use. The result is a
    standby, with a restore_command for the labelled directory in postgresql.auto.conf, which the caller must remove.
    """
    data = data_sets.make_directory(layout, data_sets.directory_of(layout, label))
    arguments = ["restore", f"--pg1-path={data}", f"--set={backup}", "--type=standby", "--target-timeline=current"]
    homes = {f"--tablespace-map={oid}": home for oid, home in tablespaces.items()}
    for option, home in (homes | ({"--link-map=pg_wal": wal} if wal else {})).items():
        arguments.append(f"{option}={data_sets.make_location(layout, home, label)}")
    return arguments


def failure_reason(output: str) -> str:
    """Extract the error from the output of pgBackRest, or else the last line."""
    found = re.search(r"ERROR: (?:\[\d+\]: )?(.*(?:\n +\S.*)*)", output)
    lines = found[1].splitlines() if found else output.strip().splitlines()[-1:]
    reason = masking.head(" ".join(each.strip() for each in lines if "HINT:" not in each), 400).rstrip(".")
    # pgBackRest reports a short write with an unrelated error number.
    return f"{reason} (the storage may be full)" if "unable to write" in reason else reason


def percent_in(line: str) -> int | None:
    """Return the progress that a line of --log-level-console=detail reports."""
    found = re.search(r", (\d+)(?:\.\d+)?%\)", line)
    return int(found[1]) if found else None
