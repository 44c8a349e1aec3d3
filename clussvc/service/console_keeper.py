"""Keeps the process of the web console: while the cluster has a ConsolePort, or after somebody has asked for a link.

It is told its settings and the tickets of links through a pipe, with whose end it ends.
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
from clussvc.setup.node_file import NodeFile

PROPERTIES: Final = ("ConsolePort", "ConsoleCertificate", "ConsolePasswords")
USUAL_PORT: Final = "3345"
ANSWER_S: Final = 30.0

log = structlog.get_logger()


class ConsoleKeeper:
    """Of one node."""

    def __init__(self, file: NodeFile) -> None:
        self.sessions = ConsoleSessions()
        self._file = file
        self._lock = threading.Lock()
        self._wanted = self._settings = dict.fromkeys(PROPERTIES, "")
        self._process: subprocess.Popen[str] | None = None

    def follow(self, config: Config) -> None:
        """There is a configuration. Returns at once."""
        wanted = {name: config.setting(name) for name in PROPERTIES}
        if wanted != self._wanted:
            self._wanted = wanted
            threading.Thread(target=self._change, name="console", daemon=True).start()

    def link(self, link_id: str, who: str) -> Mapping[str, str]:
        """See ports.ClusterAccess."""
        if self._wanted["ConsolePort"] == "0":
            raise ClusterError("console-off", "The console is switched off: cluster /priv:ConsolePort /usedefault")
        ticket = secrets.token_urlsafe(24)
        with self._lock:
            self._have_it()
            served = self._say({"ticket": ticket, "link": link_id, "who": who})
        return {"link": f"{served['address']}#ticket={ticket}", "fingerprint": served["fingerprint"]}

    def stop(self) -> None:
        """Have none."""
        process, self._process = self._process, None
        if process is not None:
            process.kill()
            process.communicate()
            self.sessions.end_all(links=False)

    def _change(self) -> None:
        with self._lock:
            try:
                if self._wanted["ConsolePort"] not in ("", "0"):
                    self._have_it()
                elif self._settings != self._wanted:
                    self.stop()
            except ClusterError as error:
                log.warning("console.refused", because=error.message)

    def _have_it(self) -> None:
        if self._process is not None and self._process.poll() is None and self._settings == self._wanted:
            return
        self.stop()
        self._settings, file, port = self._wanted, self._file, self._wanted["ConsolePort"]
        own = {"host": file.addresses[0], "port": port or USUAL_PORT, "stays": bool(port), "cluster": file.cluster_id}
        self._say({**self._settings, **own, "socket": str(file.socket), "keys": str(file.keys)})

    def _say(self, what: Mapping[str, object]) -> Any:
        words, pipe = [sys.executable, "-m", "cluster_cli.console.main"], subprocess.PIPE
        try:
            process = self._process = self._process or subprocess.Popen(words, stdin=pipe, stdout=pipe, text=True)
            assert process.stdout is not None
            print(json.dumps(what), file=process.stdin, flush=True)
            said = process.stdout.readline() if select.select([process.stdout], [], [], ANSWER_S)[0] else ""
            answer = json.loads(said or '{"error": "it does not answer"}')
        except (OSError, ValueError) as error:
            answer = {"error": str(error)}
        if "error" in answer:
            self.stop()
            raise ClusterError("console-failed", f"The console cannot be served: {answer['error']}.")
        return answer
