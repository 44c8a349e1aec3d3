"""What a package adds to its resource types."""

from __future__ import annotations

from typing import NamedTuple


class Manifest(NamedTuple):
    """What a package adds to its resource types. Its parts have fixed names; see docs/plugins/commands.md."""

    word: str
    """The first word of its commands, and the prefix of its HTTP routes."""
    package: str
    help: str
    types: tuple[str, ...]
    """The resource types to which its jobs, commands and console cards apply."""
    object: str = ""
    """The name of its API object; empty if it has no requests."""
    directory: str = ""
    """The location of an installed package; empty for a built-in one."""
    problem: str = ""
    """Why an installed package cannot be used."""
    reports_database: bool = False
    """Whether its module ``report`` fills the key ``database`` of a group's status. Only a built-in package can."""
    read_only_jobs: tuple[str, ...] | None = None
    """The jobs that change nothing; see :func:`clussvc.api.engine.jobs.only_reads`."""
    database_type: str = ""
    """The type that stands for an application's database on its server. Only a built-in package has one."""
    synonyms: str = ""
    """Other words that people try for ``word``, separated by spaces. Only a built-in package has them."""

    @property
    def is_built_in(self) -> bool:
        """Whether the package is part of this release. An installed one has a directory or a problem."""
        return not self.directory and not self.problem

    def has_type(self, name: str) -> bool:
        """Return whether the package lists this resource type."""
        return name.casefold() in map(str.casefold, self.types)
