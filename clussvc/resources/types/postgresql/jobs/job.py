"""The context of the jobs of a database; see :mod:`clussvc.plugin.jobs`."""

from __future__ import annotations

import functools
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from clussvc.model.monitor_messages import PropertyValue
from clussvc.plugin import jobs
from clussvc.resources.types.postgresql.server import data_directory
from clussvc.resources.types.postgresql.server.layout import ReplicaLayout


@dataclass(frozen=True, kw_only=True)
class Job(jobs.Job):
    """A job with the properties of the replica."""

    other_values: Mapping[str, PropertyValue] = field(default_factory=dict)
    """The properties of a second database, if the command has named one."""

    @property
    def subject(self) -> str:
        """The directory of the database, which has no resource yet during an adoption."""
        return str(self.values.get("Folder"))

    @property
    def user(self) -> str:
        """The server's user."""
        return str(self.values["User"])

    @property
    def layout(self) -> ReplicaLayout:
        """The replica's files on this node."""
        return ReplicaLayout.of(self.values)

    @property
    def programs(self) -> Path:
        """The directory of the PostgreSQL programs for the present data."""
        version = data_directory.version_of(self.layout.data)
        return data_directory.find_programs(str(self.values["ProgramFolder"]), version)


job = functools.partial(jobs.job, limit_s=0, context=Job)
"""Declares a job of a database."""
