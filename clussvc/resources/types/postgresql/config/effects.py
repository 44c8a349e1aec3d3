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

NOT_RELOADABLE: Final = "select lower(name), setting from pg_settings where context = 'postmaster'"


def remark_on_replica(values: Mapping[str, PropertyValue], trial: Trial) -> None:
    """Report which of the new Settings need a restart."""
    if trial.online and "settings" in map(str.casefold, trial.changed):
        # Without a remark, the note of the change refers to the status.
        with contextlib.suppress(ClusterError, OSError, ValueError):
            _remark_on_settings(values, ReplicaLayout.of(values), trial)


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
