"""The manifests of the built-in packages: the part of the catalogue that commands read without importing a type.

An installed package has the same fields in its ``manifest.toml``; see :mod:`clussvc.admin.packages.discovery`.
"""

from __future__ import annotations

from typing import Final, NamedTuple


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

    @property
    def is_built_in(self) -> bool:
        """Whether the package is part of this release."""
        return self in BUILT_IN

    def has_type(self, name: str) -> bool:
        """Return whether the package lists this resource type."""
        return name.casefold() in map(str.casefold, self.types)


BUILT_IN: Final = (
    Manifest(
        word="postgresql",
        package=f"{__package__}.types.postgresql",
        help="Back up, restore and upgrade replicated PostgreSQL.",
        types=("PostgreSQL Leader", "PostgreSQL Copy"),
        object="PostgreSQL",
        reports_database=True,
    ),
    Manifest(
        word="mariadb",
        package=f"{__package__}.types.mariadb",
        help="Adopt, back up and restore replicated MariaDB.",
        types=("MariaDB Primary", "MariaDB Reader", "MariaDB Replica"),
        object="MariaDB",
    ),
    Manifest(
        word="mirror",
        package=f"{__package__}.types.mirror",
        help="Mirror a local disk between two nodes (DRBD).",
        types=("Mirrored Disk",),
        object="Mirror",
    ),
    Manifest(
        word="file-server",
        package=f"{__package__}.types.shares",
        help="Join file servers to Active Directory.",
        types=("File Server",),
        object="FileServer",
    ),
    Manifest(
        word="task",
        package=f"{__package__}.types.task",
        help="Show the runs of scheduled tasks, or run one now.",
        types=("Scheduled Task",),
        object="Task",
    ),
    Manifest(
        word="replica",
        package="clussvc.plugin.replica_admin",
        help="Check, configure and rebuild the replicas of any replicated service.",
        types=(),
        object="Replica",
    ),
)
