"""LSB (SysV) init script control, for machines that do not run systemd.

Exit statuses follow the Linux Standard Base: ``status`` exits with 0 if the service runs, and with 1 to 3 if it does
not. Any other status also counts as not running, because some scripts have no proper status for a stopped service and
must still be startable. The state is unknown only if the script hangs or is killed.

Processes that the script starts belong to the resource and are killed with it. A daemon that escaped, for example
through another user's shell, survives that. It is detected by ``status`` afterwards, and the script must stop it.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.plugin import masking
from clussvc.plugin.types.base import CANNOT_ASK, STILL_RUNNING, Finished
from clussvc.resources.types.service.systemctl import TEXT_MAX, Run

STATUS_TIMEOUT_MS: Final = 10_000
"""Timeout for ``status``."""
KNOWN_STATUSES: Final = frozenset({0, 1, 2, 3})
"""Running; dead with a pid file; dead with a lock file; not running."""


class InitScript:
    """The init script of one service. ``warn`` receives warnings for the administrator."""

    def __init__(self, path: Path, run: Run, warn: Callable[[str], None]) -> None:
        self.path = path
        self._run = run
        self._warn = warn

    def start(self, arguments: Sequence[str], limit_ms: int) -> None:
        """Start the service. Raises ClusterError: ``service-not-found``, ``service-failed``."""
        check_installed(self.path)
        result = self._run([str(self.path), "start", *arguments], limit_ms)
        if result.status != 0:
            raise ClusterError("service-failed", f"starting the service {_describe_exit(result)}")

    def stop(self, limit_ms: int) -> None:
        """Stop the service. Raises ClusterError ``still-running`` if the stop fails and the service still runs."""
        if not self._exists():
            return
        result = self._run([str(self.path), "stop"], limit_ms)
        if result.status != 0 and self.runs():
            raise ClusterError(STILL_RUNNING, f"stopping the service {_describe_exit(result)}, and it kept running")

    def runs(self, limit_ms: int = STATUS_TIMEOUT_MS) -> bool:
        """Return whether ``status`` reports the service as running. Raises ClusterError ``cannot-ask``."""
        if not self._exists():
            return False
        try:
            result = self._run([str(self.path), "status"], limit_ms)
        except ClusterError as error:
            if error.code != "command-stuck":
                raise
            raise ClusterError(CANNOT_ASK, error.message, retryable=True) from error
        if result.status < 0:
            raise ClusterError(CANNOT_ASK, f"the status query {_describe_exit(result)}", retryable=True)
        if result.status not in KNOWN_STATUSES:
            self._warn(f"the status query {_describe_exit(result)}")
        return result.status == 0

    def _exists(self) -> bool:
        return os.access(self.path, os.X_OK)  # unguarded: the administrator's script, which runs as root


def check_installed(path: Path) -> None:
    """Raise ClusterError ``service-not-found`` if there is no such script."""
    if not os.access(path, os.X_OK):  # unguarded: the administrator's script, which runs as root
        raise ClusterError(
            "service-not-found",
            f"this machine is not run by systemd and has no init script {path}: install the service on this node",
        )


def _describe_exit(result: Finished) -> str:
    return f"ended with status {result.status}: {masking.tail(result.output, TEXT_MAX) or '-'}"
