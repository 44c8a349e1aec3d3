"""Turns the extracted output of mariadb-backup into a data directory, for a clone and for a restore."""

from __future__ import annotations

from typing import Final

from clussvc.plugin.paths import GuardedPath
from clussvc.resources.types.mariadb.server.layout import Layout

DESCRIPTION: Final = "backup-my.cnf"
"""The option file in which mariadb-backup records how the data are stored, such as their page size and plugins."""


def prepare_command(layout: Layout, target: GuardedPath, increment: GuardedPath | None = None) -> list[str]:
    """Return the command that prepares the backup in ``target``, or applies an incremental backup to it.

    Only the server's user may run it, because the backup's option file names libraries that the command loads.
    """
    options = (increment or target) / DESCRIPTION
    words = [layout.program("mariadb-backup"), f"--defaults-file={options}", "--prepare", f"--target-dir={target}"]
    if increment is not None:
        words.append(f"--incremental-dir={increment}")
    return words
