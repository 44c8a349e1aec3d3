"""Helpers for running PostgreSQL's programs in a job."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Mapping
from pathlib import Path, PurePath

from clussvc.model.errors import ClusterError
from clussvc.resources.types.postgresql.jobs.job import Job
from clussvc.resources.types.postgresql.server.conf_files import quoted
from clussvc.resources.types.postgresql.server.data_directory import failure_reason, parse_control
from clussvc.resources.types.postgresql.server.user_access import temporary_directory
from clussvc.system.guarded import GuardedPath


def output_of(context: Job, *argv: str | Path, environment: Mapping[str, str] | None = None) -> str:
    """Run a program as the server's user, and return its output. Raises ClusterError if it fails."""
    done = context.run(argv, environment=environment)
    if done.status:
        raise ClusterError("failed", f"{PurePath(argv[0]).name} failed: {failure_reason(done.output)}")
    return done.output


def control_of(context: Job, programs: Path, data: GuardedPath) -> dict[str, str]:
    """Return the fields of a control file."""
    return parse_control(output_of(context, programs / "pg_controldata", data))


def installed_version(context: Job, programs: Path) -> str:
    """Return the full version of the server program, such as 17.4."""
    found = re.search(r"\(PostgreSQL\) (\d\S*)", output_of(context, programs / "postgres", "--version"))
    if found is None:
        raise ClusterError("program-not-found", f"{programs}/postgres is not PostgreSQL. Name its bin directory")
    return found[1]


def settings_text(settings: Mapping[str, str]) -> str:
    """Return a configuration file with these settings."""
    return "".join(f"{name} = {quoted(value)}\n" for name, value in settings.items())


def scratch_directory(context: Job) -> contextlib.AbstractContextManager[GuardedPath]:
    """Provide a temporary directory that only the server's user can enter."""
    return temporary_directory(context.layout.user, "clussvc-postgresql-")
