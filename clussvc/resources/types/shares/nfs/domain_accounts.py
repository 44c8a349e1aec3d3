"""Domain accounts for an NFS Share that depends on a joined File Server.

Ganesha then runs with that server's winbindd, so that a domain user has the same ids over SMB and NFS.
"""

from __future__ import annotations

from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.resources.types.base import Resource
from clussvc.resources.types.shares.domain import namespace
from clussvc.resources.types.shares.domain.tools import Tools
from clussvc.resources.types.shares.smb_server import server_at

REPAIR_TIMEOUT_MS: Final = 3_000


def joined_server(resource: Resource) -> Tools | None:
    """Return the environment of the File Server on which the resource depends, if that runs as a domain member."""
    tools = Tools(server_at(resource).directory) if resource.providers("File Server") else None
    return tools if tools is not None and tools.private.exists() else None


def keep_connected(resource: Resource, tools: Tools, pid: int) -> None:
    """Restore the process's view of the server's winbindd, which it loses when the node replaces certain files."""
    problem = ""
    if not namespace.is_intact(str(tools.private), pid):
        try:
            argv = namespace.command(tools.private, "repair", str(pid))
            problem = resource.run(argv, limit_ms=REPAIR_TIMEOUT_MS).output.strip()
        except ClusterError as error:
            problem = error.message
    if problem:
        resource.raise_warning("namespace", f"{problem}: restart the resource")
    else:
        resource.clear_warning("namespace")
