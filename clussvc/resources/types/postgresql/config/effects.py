"""Predicts what changed properties would do to a running PostgreSQL server, for the notes of the change."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Mapping
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.resources.config_check import CANNOT_CHECK, Remark
from clussvc.plugin.sdk.server import listed
from clussvc.plugin.types.config_check import Trial
from clussvc.resources.types.postgresql.config.sessions import tool_environment
from clussvc.resources.types.postgresql.config.settings import AT_LEAST_PRIMARY, GOOD
from clussvc.resources.types.postgresql.server import data_directory
from clussvc.resources.types.postgresql.server.conf_files import conf_text, read_settings
from clussvc.resources.types.postgresql.server.layout import ReplicaLayout
from clussvc.system.guarded import GuardedPath

NOT_RELOADABLE: Final = "select lower(name), setting from pg_settings where context = 'postmaster'"


def remark_on_replica(values: Mapping[str, PropertyValue], trial: Trial) -> None:
    """Report a new Folder without a database, or which of the new Settings need a restart."""
    layout, changed = ReplicaLayout.of(values), {name.casefold() for name in trial.changed}
    if not trial.online:
        return
    if "folder" in changed and (problem := _no_database(layout.data, trial)):
        outcome = (
            "The data are not moved. A replica that restarts there needs a new base backup, and if all of them do, "
            "the database does not start"
        )
        trial.remark(Remark.WARNING, f"{problem}. {outcome}. Correct Folder, or move the data while they are offline")
    elif "settings" in changed:
        # Without a remark, the note of the change refers to the status.
        with contextlib.suppress(ClusterError, OSError, ValueError):
            _remark_on_settings(values, layout, trial)


def remark_on_shared_disk(values: Mapping[str, PropertyValue], trial: Trial) -> None:
    """Report a new DataFolder without a database."""
    data = trial.path_on_disk(str(values["DataFolder"]))
    changed = trial.online and "datafolder" in map(str.casefold, trial.changed)
    if changed and data is not None and (problem := _no_database(data, trial)):
        outcome = "creates an empty database there" if values.get("Initialize") else "fails"
        remedy = "Correct DataFolder, or move the data while the resource is offline"
        trial.remark(Remark.WARNING, f"{problem}. The data are not moved, so the next start {outcome}. {remedy}")


def _no_database(data: GuardedPath, trial: Trial) -> str:
    if data_directory.version_of(data):
        return ""
    return f"{data} {'holds no database' if data.exists() else 'does not exist'} on {trial.node}"


def _remark_on_settings(values: Mapping[str, PropertyValue], layout: ReplicaLayout, trial: Trial) -> None:
    programs = data_directory.find_programs(str(values["ProgramFolder"]), data_directory.version_of(layout.data))

    def run(program: str, *argv: str) -> str:
        done = trial.run([str(programs / program), *argv], user=layout.user, environment=tool_environment(""))
        if done.status:
            raise ClusterError(CANNOT_CHECK, done.output)
        return done.output

    path = trial.write("postgresql.conf", conf_text(layout.data / "postgresql.conf", listed(values, "Settings")))
    trial.give_to(layout.user)
    old, new = read_settings(layout.directory / GOOD, user=layout.user), read_settings(path, user=layout.user)
    rows = run("psql", "-h", str(layout.directory), "-p", str(layout.port), "-d", "postgres", "-XwAtc", NOT_RELOADABLE)
    running = {name: value for name, _, value in (row.partition("|") for row in rows.splitlines())}
    control = run("pg_controldata", str(layout.data))
    restarted, lowered = [], []
    for name in sorted(name for name in running if old.get(name) != new.get(name)):
        output = run("postgres", "-C", name, "-D", str(trial.folder), f"--data-directory={trial.folder}")
        wanted = output.rpartition("\n")[2]
        # The control file of a standby has the primary's limits, which may differ from those that it runs with.
        limit = name in AT_LEAST_PRIMARY and re.search(rf"{AT_LEAST_PRIMARY[name]} setting: *(\d+)", control)
        if limit and int(wanted) < int(limit[1]):
            lowered.append(name)
        elif wanted != running[name] or (limit and wanted != limit[1]):
            restarted.append(name)
    if restarted:
        trial.remark(Remark.SERVER_RESTART, ", ".join(restarted))
    if lowered:
        trial.remark(Remark.LOWERED, ", ".join(lowered))
    if not restarted and not lowered:
        trial.remark(Remark.RELOADS)
