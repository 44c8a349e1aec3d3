"""The manifests of the built-in packages: the part of the catalogue that commands read without importing a type.

An installed package has the same fields in its ``manifest.toml``; see :mod:`clussvc.admin.packages.discovery`.
"""

from __future__ import annotations

import os
from typing import Final

from clussvc.admin.packages.discovery import Packages
from clussvc.admin.packages.manifest import Manifest
from clussvc.plugin import API_VERSION

BUILT_IN: Final = (
    Manifest(
        word="postgresql",
        package=f"{__package__}.types.postgresql",
        help="Check, back up, restore and upgrade replicated PostgreSQL.",
        types=("PostgreSQL Leader", "PostgreSQL Copy"),
        object="PostgreSQL",
        reports_database=True,
        database_type="PostgreSQL Database",
        synonyms="postgres pg pgsql database db",
    ),
    Manifest(
        word="mariadb",
        package=f"{__package__}.types.mariadb",
        help="Check, back up and restore replicated MariaDB.",
        types=("MariaDB Primary", "MariaDB Reader", "MariaDB Replica"),
        object="MariaDB",
        database_type="MariaDB Database",
        synonyms="mysql database db",
    ),
    Manifest(
        word="mirror",
        package=f"{__package__}.types.mirror",
        help="Mirror a local disk between two nodes (DRBD).",
        types=("Mirrored Disk",),
        object="Mirror",
    ),
    Manifest(
        word="volume",
        package=f"{__package__}.types.mirror.volume",
        help="Mirror a directory between two nodes, without a spare disk.",
        types=("Mirrored Disk",),
        object="Volume",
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
        word="application",
        package="clussvc.plugin.app_backup",
        help="Back up and restore a group's files and databases together.",
        types=("Application Backup",),
        object="Application",
    ),
    Manifest(
        word="replica",
        package="clussvc.plugin.replica_admin",
        help="Check, configure and rebuild the replicas of any replicated service.",
        types=(),
        object="Replica",
    ),
)

_TEMPLATES: Final = os.path.join(os.path.dirname(__file__), "templates")

_SHORT_FORMS: Final = (
    "clussvc.plugin.short_forms.template",
    f"{__package__}.types.mirror.volume.short_form",
    "clussvc.plugin.short_forms.databases",
)
"""In the order of their expansion: the others add to what a template has created."""

PACKAGES: Final = Packages(BUILT_IN, api_version=API_VERSION, templates=_TEMPLATES, short_forms=_SHORT_FORMS)
"""The packages of this installation."""
