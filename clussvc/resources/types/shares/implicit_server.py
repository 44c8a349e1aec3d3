"""The Samba server of the File Shares that depend on no File Server, as shares do in MSCS.

The first share at an address starts it, and the last one stops it. Its processes belong to one share at a time, which
hands them over when it stops. That is possible only within a monitor: a share in another one fails when the server
stops, and starts a new one when it is restarted.
"""

from __future__ import annotations

import contextlib
import threading
from pathlib import Path
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.plugin.sdk.paths import addresses
from clussvc.plugin.types.base import Resource
from clussvc.resources.types.shares.smb_server import IMPLICIT, POLL_INTERVAL_MS, SmbServer, smb_responds, state_of
from clussvc.system.files import replace_file

_lock: Final = threading.Lock()
_users: Final[dict[Path, list[ServerUser]]] = {}
"""The shares of this monitor that use a server without running it, by its run directory."""


class ServerUser:
    """One share's use of an implicit server."""

    def __init__(self, resource: Resource, server: SmbServer) -> None:
        self._resource, self._server = resource, server
        self._offer = server.directory / IMPLICIT
        self._identity = f"StateFolder {state_of(resource)} and the addresses {', '.join(sorted(addresses(resource)))}"
        self.runs_server = False
        self.server_responds = True

    def join(self) -> None:
        """Start the server, or wait until another share has. Raises ClusterError."""
        self._resource.wait_until(self._try_to_join, every_ms=POLL_INTERVAL_MS, retry_on=(FileNotFoundError,))
        if self.runs_server:
            self._server.start(self._resource)
            replace_file(self._offer, self._identity.encode())

    def _try_to_join(self) -> bool:
        with _lock:
            if self._server.claim():
                self.runs_server = True
                self._offer.write_bytes(b"")
                return True
            existed = self._server.exists
            try:
                offered = self._offer.read_text()
            except FileNotFoundError:
                if existed and self._server.exists:
                    raise self._refusal("make all shares there depend on one File Server") from None
                return False
            if offered == self._identity:
                _users.setdefault(self._server.directory, []).append(self)
            elif offered:
                raise self._refusal(f"it has {offered}; give this share the same, or make all depend on a File Server")
            return bool(offered)

    def _refusal(self, remedy: str) -> ClusterError:
        return ClusterError(
            "port-taken", f"another resource runs the server at {addresses(self._resource)[0]}: {remedy}"
        )

    def check_server(self) -> bool:
        """Return whether the server replies. Only the share that runs it asks. Raises OSError."""
        if self.runs_server:
            try:
                self.server_responds = smb_responds(addresses(self._resource)[0])
            except OSError:
                self.server_responds = False
                raise
        return self.server_responds

    def leave(self, *, is_terminating: bool) -> SmbServer | None:
        """Stop using the server. Return it if the caller has to stop it, because it has failed or has no other user."""
        with _lock:
            others = _users.get(self._server.directory, [])
            if self in others:
                others.remove(self)
            if not self.runs_server:
                return None
            self.runs_server = False
            # A server that does not reply may only be busy, unless its share is terminated.
            has_failed = not self._server.runs or (is_terminating and not self.server_responds)
            # Shares stop in the order of their starts, so the last one rarely has to hand the server over again.
            for successor in () if has_failed else reversed(others):
                if self._resource.hand_over_processes(successor._resource):
                    others.remove(successor)
                    successor._server, successor.runs_server = self._server, True
                    return None
            with contextlib.suppress(OSError):
                self._offer.write_bytes(b"")
            _users.pop(self._server.directory, None)
        for user in others if has_failed else ():
            user._resource.failed(f"the Samba server that it shares with {self._resource.name!r} has failed")
        return self._server
