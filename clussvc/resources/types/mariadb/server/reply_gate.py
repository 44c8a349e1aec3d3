"""Controls the library that withholds the server's reply to a commit that has stopped waiting for the replica.

``clussvc/system/native/mariadb_reply_gate.c`` describes the library, and the file through which it learns what is safe.
"""

from __future__ import annotations

import importlib.util
import re
from typing import Final

from clussvc.plugin.paths import GuardedPath
from clussvc.resources.types.mariadb.server.gtid import History
from clussvc.resources.types.mariadb.server.layout import Layout

LIBRARY: Final = "clussvc.system.native._mariadb_reply_gate"
INACTIVE: Final = (
    f"mariadbd runs without the library {LIBRARY}, so a cancelled commit reports success although a failover can lose"
    " it, and no clone finishes while commits are blocked. See the server's log, install clussvc again, and restart the"
    " resource"
)


class ReplyGate:
    """The gate of one run of the server."""

    def __init__(self, layout: Layout) -> None:
        """Prepare for a server that is about to start."""
        self._layout = layout
        self._path = layout.run / "reply-gate"
        self._path.unlink(missing_ok=True)
        library = _loadable_library(layout)
        self.environment = {"LD_PRELOAD": library, "CLUSSVC_GATE_FILE": str(self._path)} if library else {}
        self.is_active = False

    def detect(self) -> None:
        """Note whether the started server uses the library. The loader skips one that it cannot load."""
        self.is_active = self._path.exists()

    def open(self) -> None:
        """Let all replies pass."""
        self._write("open")

    def allow(self, count: int, position: History) -> None:
        """Let the replies pass to the first ``count`` unacknowledged commits, and to those up to ``position``."""
        self._write(f"{count} {position}")

    def _write(self, text: str) -> None:
        if self.is_active:
            self._layout.write(self._path, text, durably=False)


def _loadable_library(layout: Layout) -> str:
    """Return the path of the library, or of a copy if the server's user could not preload that; "" if there is none."""
    module = importlib.util.find_spec(LIBRARY)
    if module is None or module.origin is None:
        return ""
    installed = GuardedPath(module.origin)
    if not re.search(r"[\s:]", module.origin) and _is_readable(installed, layout.user):
        return module.origin
    copy = layout.folder / "reply-gate.so"
    with open(module.origin, "rb") as file:  # unguarded: it is part of the installation
        layout.write(copy, file.read())
    return str(copy)


def _is_readable(path: GuardedPath, user: str) -> bool:
    try:
        path.open_chosen(user).close()
    except OSError:
        return False
    return True
