"""The pgBackRest command lines of a replicated database."""

from __future__ import annotations

import shlex
from collections.abc import Mapping
from typing import Final

from clussvc.model.monitor_messages import PropertyValue

CONFIG: Final = "pgbackrest.conf"


def is_configured(values: Mapping[str, PropertyValue]) -> bool:
    """Return whether the cluster manages pgBackRest for the replica with these properties."""
    return bool(values.get("BackupStanza"))


def command(values: Mapping[str, PropertyValue], *arguments: str) -> list[str]:
    """Return a pgBackRest command line. It must run as the server's user."""
    return ["pgbackrest", f"--config={values['Folder']}/{CONFIG}", f"--stanza={values['BackupStanza']}", *arguments]


def restore_command(values: Mapping[str, PropertyValue]) -> str:
    """Return the value of restore_command."""
    return shlex.join(command(values, "archive-get")).replace("%", "%%") + ' %f "%p"'
