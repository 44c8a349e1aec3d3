"""An init script in the hands of the cluster, where systemd does not run the machine.

Its exit statuses follow the Linux Standard Base. ``status`` ends with 0 when the service runs, and with 1 to 3 when it
does not. Whatever else it ends with is no word for running either: there are scripts that know no status of a stopped
service, and those must be startable. Only a script that does not end, or is killed, has said nothing.

What the script starts belongs to the resource and is killed with it. A daemon that went out of sight (started by
another user's shell, say) survives that, and is found by asking afterwards; then the script has to stop it.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.resources.types.base import CANNOT_ASK, STILL_RUNNING, Finished
from clussvc.resources.types.systemctl import TEXT_MAX, Run

ASK_LIMIT_MS: Final = 10_000
"""How long a question about the state may take."""
KNOWN_STATUSES: Final = frozenset({0, 1, 2, 3})
"""Running; dead with a pid file; dead with a lock file; not running."""


class InitScript:
    """The script of one service. ``warn`` is told what people should know."""

    def __init__(self, path: Path, run: Run, warn: Callable[[str], None]) -> None:
        self.path = path
        self._run = run
        self._warn = warn

    def start(self, arguments: Sequence[str], limit_ms: int) -> None:
        """Call it to start the service. Raises ClusterError: ``service-not-found``, ``service-failed``."""
        check_installed(self.path)
        answer = self._run([str(self.path), "start", *arguments], limit_ms)
        if answer.status != 0:
            raise ClusterError("service-failed", f"starting the service {_ended(answer)}")

    def stop(self, limit_ms: int) -> None:
        """Call it to stop the service, and return when it says so. Raises ClusterError ``still-running``."""
        if not self._exists():
            return
        answer = self._run([str(self.path), "stop"], limit_ms)
        if answer.status != 0 and self.runs():
            raise ClusterError(STILL_RUNNING, f"stopping the service {_ended(answer)}, and it runs on")

    def runs(self, limit_ms: int = ASK_LIMIT_MS) -> bool:
        """Whether it says that the service runs. Raises ClusterError ``cannot-ask``."""
        if not self._exists():
            return False
        try:
            answer = self._run([str(self.path), "status"], limit_ms)
        except ClusterError as error:
            if error.code != "command-stuck":
                raise
            raise ClusterError(CANNOT_ASK, error.message, retryable=True) from error
        if answer.status < 0:
            raise ClusterError(CANNOT_ASK, f"the question for the status {_ended(answer)}", retryable=True)
        if answer.status not in KNOWN_STATUSES:
            self._warn(f"the question for the status {_ended(answer)}")
        return answer.status == 0

    def _exists(self) -> bool:
        return os.access(self.path, os.X_OK)


def check_installed(path: Path) -> None:
    """Raise ClusterError ``service-not-found`` if there is no such script."""
    if not os.access(path, os.X_OK):
        raise ClusterError(
            "service-not-found",
            f"this machine is not run by systemd and has no init script {path}: install the service on this node, or"
            " remove the node from the possible owners",
        )


def _ended(answer: Finished) -> str:
    return f"ended with status {answer.status}: {answer.output[-TEXT_MAX:] or '-'}"
