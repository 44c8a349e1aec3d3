"""Turns the extracted output of mariadb-backup into a data directory, for a clone and for a restore."""

from __future__ import annotations

import re
from typing import Final

from clussvc.plugin.paths import GuardedPath
from clussvc.resources.types.mariadb.server import settings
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
    # The keys may have moved since the backup. Everybody can read a command line, so it gets no literal passphrase.
    chosen = settings.plain(layout)
    words += [f"--loose-{name}={chosen[name]}" for name in settings.key_files(layout)]
    return words


def needed_plugins(backup: GuardedPath) -> list[str]:
    """Return the plugins for encryption and compression that the server had loaded during an extracted backup."""
    text = (backup / DESCRIPTION).read_text(errors="replace")
    lists = re.findall(r"^plugin_load=(.+)", text, re.MULTILINE)
    return [plugin.partition("=")[0] for plugins in lists for plugin in plugins.split(";")]
