"""Loads the commit guard into a replicated server, so that a cancelled commit still waits for the synchronous replicas.

``clussvc/system/native/commit_guard.c`` is its source. It is preloaded by the dynamic linker and not through
shared_preload_libraries, so no setting removes it, and a server that cannot load it still starts.
"""

from __future__ import annotations

import importlib.util
import os
from typing import Final

from clussvc.model.errors import error_text
from clussvc.model.resources.conditions import DURABILITY
from clussvc.plugin.types.base import Resource, update_warning
from clussvc.resources.types.postgresql.server.layout import ReplicaLayout
from clussvc.system.files import replace_file
from clussvc.system.guarded import GuardedPath

MODULE: Final = "clussvc.system.native._commit_guard"
LIBRARY: Final = "commit-guard.so"
ACTIVE: Final = "commit-guard.active"
"""The library creates this file when it has found all that it needs in the server."""
WARNING: Final = f"{DURABILITY}:cancel"


class CommitGuard:
    """The guard of the successive servers of one replica."""

    def __init__(self, resource: Resource, layout: ReplicaLayout) -> None:
        self._resource, self._layout = resource, layout
        self._remedy = ""

    def prepare_start(self) -> dict[str, str]:
        """Install the library, and return the environment of a server that starts in the replica's directory."""
        active = self._layout.directory / ACTIVE
        active.unlink(missing_ok=True)
        module = importlib.util.find_spec(MODULE)
        if module is None or module.origin is None:
            self._remedy = f"The library {MODULE} is missing. Install clussvc again"
            return {}
        try:
            self._install(GuardedPath(module.origin))
        except OSError as error:
            self._remedy = f"Its library cannot be installed ({error_text(error)}). Fix that"
            return {}
        # The path is relative, because LD_PRELOAD cannot hold a space or a colon.
        return {"LD_PRELOAD": f"./{LIBRARY}", "CLUSSVC_COMMIT_GUARD_FILE": str(active)}

    def report(self) -> None:
        """Raise a warning if the server that has just started runs without the guard."""
        is_active = (self._layout.directory / ACTIVE).exists()
        problem = (
            "the commit guard is not active, so a client that cancels a statement can get success for a commit that a"
            f" failover loses. {self._remedy}, and restart the replica"
        )
        update_warning(self._resource, WARNING, "" if is_active else problem)

    def _install(self, source: GuardedPath) -> None:
        """Copy the library, because the server's user may have no access to the installation."""
        directory, user = self._layout.directory, self._layout.user
        library = directory / LIBRARY
        if directory.statvfs().f_flag & os.ST_NOEXEC:
            self._remedy = f"Let {user} read {source}, or mount {directory} without noexec"
            library.unlink(missing_ok=True)
            library.symlink_to(source)
            return
        self._remedy = "It needs PostgreSQL 13 or later, and the server log shows why it was not loaded. Fix that"
        replace_file(library, source.read_bytes(), mode=0o500, owner=user)
