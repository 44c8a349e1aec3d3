"""File Server resource type: the Samba (SMB, CIFS) server of one virtual name, on which File Shares depend.

In MSCS one permanent service of the node serves all shares. Here each virtual server has its own accounts and its own
process. Its shares can be added, changed and removed while it runs. File Shares without a File Server use an
:mod:`.implicit_server`, which has no domain and no global settings.

Several File Servers can run on one node, each at the addresses on which it depends. Only one node serves a name at a
time, so CTDB is not used.
"""

from __future__ import annotations

import functools
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, ClassVar, Final

from clussvc.model.facts.resources.readiness import with_remedy
from clussvc.model.monitor_messages import PropertyValue
from clussvc.plugin.sdk.paths import addresses
from clussvc.plugin.sdk.server_checks import root_only_directory
from clussvc.plugin.types.base import Resource, ResourceType
from clussvc.plugin.types.config_check import Trial
from clussvc.plugin.types.needs import missing
from clussvc.plugin.types.type_info import ResourceTypeInfo
from clussvc.resources.types.shares.domain import member
from clussvc.resources.types.shares.overlaps import exposed_secrets
from clussvc.resources.types.shares.smb_conf import problem_with_path
from clussvc.resources.types.shares.smb_options import server as server_options
from clussvc.resources.types.shares.smb_options.changes import (
    samba_needs,
    samba_verdicts,
    share_conflicts,
)
from clussvc.resources.types.shares.smb_options.checks import missing_modules
from clussvc.resources.types.shares.smb_options.properties import SERVER_PROPERTIES, server_problems
from clussvc.resources.types.shares.smb_server import (
    PORT,
    PROGRAMS,
    REMEDY,
    STATE_DIRECTORY,
    SmbServer,
    server_at,
    settle_state,
    smb_responds,
)
from clussvc.resources.types.shares.state.conflicts import followed_folder, second_servers
from clussvc.resources.types.shares.values import domains
from clussvc.state.hooks.results import HostNeeds, Verdict, Violation
from clussvc.state.hooks.views import Change, NodeView, ResourceView
from clussvc.system.guarded import GuardedPath

STOP_GRACE_MS: Final = 2_000
"""Grace period after SIGTERM. Samba exits within a few hundredths of a second, unless it waits for a dead disk."""


class FileServer(ResourceType):
    """A Samba server. Private properties: StateFolder."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="File Server",
        description="The SMB server (Samba) of one virtual name and address, for the File Shares that depend on it.",
        private=(STATE_DIRECTORY, *domains.PROPERTIES, *SERVER_PROPERTIES),
        version=2,
        fixed_port=445,
    )
    processes_only: ClassVar[bool] = True

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._server: SmbServer | None = None

    @classmethod
    def check(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Check that StateFolder can be written into smb.conf, and the syntax of the domain's settings."""
        reason = problem_with_path(str(values.get("StateFolder") or ""))
        found = [f"StateFolder is {values['StateFolder']!r}: {reason}"] if reason else []
        return (*found, *domains.problems(values), *server_problems(values))

    @classmethod
    def check_change(cls, change: Change) -> Iterable[Verdict]:
        """Judge the settings, also by the features of the shares."""
        yield from share_conflicts(change.new)
        yield from samba_verdicts(change)

    @classmethod
    def initial_values(cls, resource: ResourceView) -> Mapping[str, PropertyValue]:
        """Keep the StateFolder that a start has stored."""
        return followed_folder(resource, str(STATE_DIRECTORY.default))

    @classmethod
    def find_violations(cls, resource: ResourceView) -> Iterable[Violation]:
        """Find shares that contain the StateFolder, and other servers at the address."""
        yield from exposed_secrets(resource)
        yield from second_servers(resource)

    @classmethod
    def host_needs(cls, resource: ResourceView, node: NodeView) -> HostNeeds:
        """Return Samba's needs."""
        return samba_needs(resource)

    @classmethod
    def ready(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Check that Samba and its modules are installed, and that nothing listens on port 445 at all addresses."""
        found = missing(programs=PROGRAMS, ports=(PORT,), address="127.0.0.1")
        return (
            *(with_remedy(reason, f": {REMEDY}") for reason in found),
            *missing_modules(values),
            *member.ready(values),
        )

    @classmethod
    def check_config(cls, values: Mapping[str, PropertyValue], trial: Trial) -> Sequence[str]:
        """Check that a running server could start again with this state directory, and run ``testparm``."""
        problems = root_only_directory(trial, "StateFolder", str(values["StateFolder"]))
        problems = problems or member.check_change(values, trial)
        return problems or server_options.check_config(values, trial)

    def online(self) -> None:
        """Start Samba at the addresses of the group."""
        self.stop_during_start = "offline"
        server = server_at(self.resource)
        settle_state(self.resource)
        self.resource.remember({"folder": str(server.directory)})
        self._server = server
        server.start(self.resource, server_options.options_of(self.resource))

    def reload(self, changed: Sequence[str]) -> bool:
        """Apply EncryptData, and the Settings that Samba can reload."""
        if self._server is None or FileServer.info.needing_restart(changed):
            return False
        return server_options.reload(self._server, self.resource)

    def offline(self) -> None:
        """Stop Samba, which closes the connections of its clients."""
        self._stop(self.resource.stop_left_ms(STOP_GRACE_MS))

    def terminate(self) -> None:
        """Kill Samba."""
        self._stop(0)

    def looks_alive(self) -> bool:
        """Check that the configuration exists. The exit of the main process is detected separately.

        Problems of a domain membership become warnings.
        """
        server = self._server
        if server is not None and server.member is not None:
            server.member.check()
            if server.member.smbd_is_suspect:
                return False
        return server is not None and server.exists

    def client_endpoint(self) -> tuple[str, int]:
        """Return where clients connect."""
        return addresses(self.resource)[0], PORT

    def is_alive(self) -> bool:
        """Check that the server replies to an SMB request."""
        server, probe = self._server, functools.partial(smb_responds, addresses(self.resource)[0])
        if server is None or not server.exists:
            return False
        return probe() if server.member is None else server.member.smbd_responds(probe)

    @classmethod
    def cgroups_to_kill(cls, record: Mapping[str, Any]) -> Sequence[str] | None:
        """Return no cgroups: the run directory is harmless."""
        return ()

    @classmethod
    def clean(cls, record: Mapping[str, Any]) -> None:
        """Remove the server's run directory. Its processes were killed with the resource."""
        SmbServer(GuardedPath(record["folder"])).remove()

    def _stop(self, grace_ms: int) -> None:
        server, self._server = self._server, None
        if server is not None:
            server.stop(self.resource, grace_ms)
        self.resource.forget()
