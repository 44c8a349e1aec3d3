"""Keeps the SID of a Samba server when its NetBIOS name changes.

Samba stores the SID under that name, and makes a new one for a new name. The SIDs of local accounts derive from it, so
renaming a File Server would otherwise detach every Windows ACL from its users, including the deny entries.
"""

from __future__ import annotations

import contextlib
import re
from pathlib import Path
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.plugin.types.base import Resource
from clussvc.system.files import write_atomically

RECORD: Final = "netbios-name"


def last_name(state: Path) -> str:
    """Return the NetBIOS name under which the server ran last; empty if it is new."""
    record = state / RECORD
    return record.read_text().strip() if record.exists() else ""


def keep_sid(resource: Resource, settings: Path, state: Path, name: str) -> None:
    """Give the server, which is not running yet, the SID of the name under which it ran last. Raises ClusterError."""
    previous = last_name(state)
    if previous == name:
        return
    net = ["net", "-s", str(settings)]
    if previous and (sid := re.search(r"S-1-5-21-[\d-]+", resource.run([*net, "getlocalsid", previous]).output)):
        done = resource.run([*net, "setlocalsid", sid[0]])
        if done.status:
            raise ClusterError("not-ready", f"the SID of {previous} cannot be given to {name}: {done.output.strip()}")
    elif previous:
        resource.log_warning(f"Samba has no SID for the server's previous name {previous}, so {name} gets its own")
    with contextlib.suppress(ClusterError):  # The disk may be full.
        write_atomically(state / RECORD, f"{name}\n".encode(), mode=0o600)
