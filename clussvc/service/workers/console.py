"""Manager of the web console process, which runs while the cluster has a ConsolePort, or after a sign-in link was
requested.

The process receives its settings and the tickets of sign-in links through a pipe, and exits when the pipe closes.
"""

from __future__ import annotations

import json
import secrets
import select
import subprocess
import sys
import threading
from collections.abc import Mapping
from typing import Any, Final

import structlog

from clussvc.admin.console_sessions import ConsoleSessions
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.setup.node_config import NodeConfig

PROPERTIES: Final = ("ConsolePort", "ConsoleCertificate", "ConsolePasswords")
DEFAULT_PORT: Final = "3345"
REPLY_TIMEOUT_S: Final = 30.0

log = structlog.get_logger()


class ConsoleManager:
    """Manages the console process of one node."""

    def __init__(self, file: NodeConfig) -> None:
        self.sessions = ConsoleSessions()
        self._node_config = file
        self._lock = threading.Lock()
        self._wanted = self._settings = dict.fromkeys(PROPERTIES, "")
        self._process: subprocess.Popen[str] | None = None

    def update_config(self, config: Config) -> None:
        """Apply the console settings of a new configuration. Does not block."""
        wanted = {name: config.setting(name) for name in PROPERTIES}
        if wanted != self._wanted:
            self._wanted = wanted
            threading.Thread(target=self._change, name="console", daemon=True).start()

    def link(self, link_id: str, who: str) -> Mapping[str, str]:
        """Create a sign-in link; see ``ClusterAccess.console_link``."""
        if self._wanted["ConsolePort"] == "0":
            raise ClusterError(
                "console-off", "The console is disabled. Enable it with: cluster /priv:ConsolePort /usedefault"
            )
        ticket = secrets.token_urlsafe(24)
        with self._lock:
            self._ensure_running()
            served = self._request({"ticket": ticket, "link": link_id, "who": who})
        return {"link": f"{served['address']}#ticket={ticket}", "fingerprint": served["fingerprint"]}

    def stop(self) -> None:
        """Stop the console process."""
        process, self._process = self._process, None
        if process is not None:
            process.kill()
            process.communicate()
            self.sessions.end_all(links=False)

    def _change(self) -> None:
        with self._lock:
            try:
                if self._wanted["ConsolePort"] not in ("", "0"):
                    self._ensure_running()
                elif self._settings != self._wanted:
                    self.stop()
            except ClusterError as error:
                log.warning("console.refused", because=error.message)

    def _ensure_running(self) -> None:
        if self._process is not None and self._process.poll() is None and self._settings == self._wanted:
            return
        self.stop()
        self._settings, file, port = self._wanted, self._node_config, self._wanted["ConsolePort"]
        own = {"host": file.addresses[0], "port": port or DEFAULT_PORT, "stays": bool(port), "cluster": file.cluster_id}
        self._request({**self._settings, **own, "socket": str(file.socket), "keys": str(file.keys)})

    def _request(self, what: Mapping[str, object]) -> Any:
        argv, pipe = [sys.executable, "-m", "cluster_cli.console.main"], subprocess.PIPE
        try:
            process = self._process = self._process or subprocess.Popen(argv, stdin=pipe, stdout=pipe, text=True)
            assert process.stdout is not None
            print(json.dumps(what), file=process.stdin, flush=True)
            line = process.stdout.readline() if select.select([process.stdout], [], [], REPLY_TIMEOUT_S)[0] else ""
            answer = json.loads(line or '{"error": "it does not answer"}')
        except (OSError, ValueError) as error:
            answer = {"error": str(error)}
        if "error" in answer:
            self.stop()
            raise ClusterError("console-failed", f"The console cannot be served: {answer['error']}.")
        return answer
