"""File Server: the Samba server of one virtual name, on which File Shares depend.

It is a resource of its own, unlike in the original, whose node serves all shares by one service that always runs. Here
each virtual server has its own accounts and its own process, which must belong to one resource: what a resource has
started ends with it, and the end of one share must not be that of the others. So several shares of one name depend on a
File Server, and come, change and go while it runs; a File Share without one runs a server for itself alone.

Several File Servers run on one node at once, each at the addresses on which it depends.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, ClassVar, Final

from clussvc.model.monitoring import PropertyValue
from clussvc.resources.type_info import ResourceTypeInfo
from clussvc.resources.types.base import Resource, ResourceType
from clussvc.resources.types.needs import missing
from clussvc.resources.types.places import addresses
from clussvc.resources.types.server_checks import missing_folder
from clussvc.resources.types.smb_conf import problem_with_path
from clussvc.resources.types.smb_server import (
    PORT,
    PROGRAMS,
    STATE_FOLDER,
    WAY_OUT,
    SmbServer,
    answers,
    server_at,
)
from clussvc.resources.types.trial import Trial

STOP_GRACE_MS: Final = 2_000
"""Samba ends in a few hundredths of a second; a process that waits for a dead disk never does."""


class FileServer(ResourceType):
    """Private properties: StateFolder."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="File Server",
        description="The SMB server (Samba) of one virtual name and address, for the File Shares that depend on it.",
        private=(STATE_FOLDER,),
    )

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._server: SmbServer | None = None

    @classmethod
    def check(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Samba can be told the folder."""
        why = problem_with_path(str(values.get("StateFolder") or ""))
        return (f"StateFolder is {values['StateFolder']!r}: {why}",) if why else ()

    @classmethod
    def ready(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Whether Samba is there, and no server of the node itself has the port at every address."""
        found = missing(programs=PROGRAMS, ports=(PORT,), address="127.0.0.1")
        return tuple(f"{why}: {WAY_OUT}" for why in found)

    @classmethod
    def check_config(cls, values: Mapping[str, PropertyValue], trial: Trial) -> Sequence[str]:
        """Whether a running server could start again with this state folder."""
        return missing_folder(trial, "StateFolder", str(values["StateFolder"]), is_created=True)

    def online(self) -> None:
        """Start it at the addresses of the group."""
        server = server_at(self.resource)
        self.resource.remember({"folder": str(server.folder)})
        self._server = server
        server.start(self.resource)

    def offline(self) -> None:
        """End it; clients see their connections closed."""
        self._end(STOP_GRACE_MS)

    def terminate(self) -> None:
        """End it at once."""
        self._end(0)

    def looks_alive(self) -> bool:
        """The end of its main process is a failure anyway; this is for its settings."""
        return self._server is not None and self._server.exists

    def is_alive(self) -> bool:
        """Whether it answers a client."""
        return self.looks_alive() and answers(addresses(self.resource)[0])

    @classmethod
    def clean(cls, record: Mapping[str, Any]) -> None:
        """Its processes were ended with the resource; their folder is left."""
        SmbServer(Path(record["folder"])).remove()

    def _end(self, grace_ms: int) -> None:
        server, self._server = self._server, None
        if server is not None:
            server.stop(self.resource, grace_ms)
        self.resource.forget()
