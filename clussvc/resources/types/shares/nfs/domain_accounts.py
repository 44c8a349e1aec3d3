"""Domain accounts for an NFS Share that depends on a joined File Server.

Ganesha then runs with that server's winbindd, so that a domain user has the same ids over SMB and NFS.
"""

from __future__ import annotations

from clussvc.plugin.types.base import Resource
from clussvc.resources.types.shares.domain.tools import Tools
from clussvc.resources.types.shares.smb_server import server_at


def joined_server(resource: Resource) -> Tools | None:
    """Return the environment of the File Server on which the resource depends, if that runs as a domain member."""
    tools = Tools(server_at(resource).directory) if resource.providers("File Server") else None
    return tools if tools is not None and tools.private.exists() else None
