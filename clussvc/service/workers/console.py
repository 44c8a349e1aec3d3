"""Manager of the web console process, which runs while the cluster has a ConsolePort or the HTTP API, or after a
sign-in link was requested. In that case it returns after a restart or a reboot, because a page may be waiting for it.

The process receives its settings and the tickets of sign-in links through a pipe, and exits when the pipe closes.
"""

from __future__ import annotations

import contextlib
import json
import secrets
import select
import subprocess
import sys
import threading
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

import structlog

from clussvc.admin.console_sessions import ConsoleSessions
from clussvc.admin.roles import SESSION_S
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError, error_text
from clussvc.model.ids import NodeId
from clussvc.model.properties.listeners import CONSOLE_PORT_DEFAULT, Listener, console_listener
from clussvc.model.resources.cluster_address import ClusterHosts, cluster_hosts
from clussvc.setup.node_config import NodeConfig

PROPERTIES: Final = ("ConsolePort", "ConsoleCertificate", "ConsolePasswords", "HttpApi")
DEFAULT_PORT: Final = str(CONSOLE_PORT_DEFAULT)
REPLY_TIMEOUT_S: Final = 30.0
FINISH_TIMEOUT_S: Final = 15.0
"""How long a process with outdated settings may take to answer its last requests."""
CHECK_S: Final = 5.0
"""How often a process that should always run is started again if it has ended."""
RETRY_S: Final = 15.0
"""The pause after it has failed to start."""

log = structlog.get_logger()


class ConsoleManager:
    """Manages the console process of one node."""

    def __init__(self, file: NodeConfig) -> None:
        self.sessions = ConsoleSessions()
        self._node_config = file
        self._lock = threading.Lock()
        self._wanted = self._settings = dict.fromkeys(PROPERTIES, "")
        self._listener: Listener | None = None
        """The server that the wanted settings ask for."""
        self._hosts = ClusterHosts()
        self._served_hosts = ClusterHosts()
        """Those that the process knows. It takes new ones without a restart, which would end its sessions."""
        self._process: subprocess.Popen[str] | None = None
        self._stopped = threading.Event()
        self.problem = ""
        """Why the process could not be started."""
        self._may_resume = True
        """The first configuration is still to come."""

    @property
    def port(self) -> int | None:
        """The port that the process has, or None."""
        return int(self._settings["ConsolePort"] or DEFAULT_PORT) if self._is_running() else None

    def update_config(self, config: Config) -> None:
        """Apply the console settings of a new configuration. Does not block."""
        wanted = {name: config.setting(name) for name in PROPERTIES}
        if wanted["HttpApi"] == "1":
            wanted["node"] = config.node_name(NodeId(self._node_config.node_id))
        hosts = cluster_hosts(config)
        if wanted != self._wanted or hosts != self._hosts:
            self._hosts = hosts
            self._listener = console_listener(config)
            self._wanted = wanted
            self.problem = ""
            threading.Thread(target=self._supervise, args=(wanted,), name="console", daemon=True).start()
        if self._may_resume and not wanted["ConsolePort"]:
            threading.Thread(target=self._resume, name="console", daemon=True).start()
        self._may_resume = False

    @property
    def _link_marker(self) -> Path:
        """An empty file that was modified when the latest link was created."""
        return self._node_config.data / "console-link"

    def _resume(self) -> None:
        """Serve the console again if a page may still be open, such as the one that has had this node rebooted."""
        try:
            age_s = time.time() - self._link_marker.stat().st_mtime
        except OSError:
            return
        with self._lock:
            if age_s >= SESSION_S or self._stopped.is_set() or self._wanted["ConsolePort"] == "0":
                return
            try:
                self._ensure_running()
            except ClusterError as error:
                log.warning("console.refused", because=error.message)

    def http_api_state(self, _question: Mapping[str, Any]) -> dict[str, Any]:
        """Answer another node's query with the URL of the HTTP API, or with why it is not served."""
        # The lock is held while the process starts.
        with self._lock:
            if not self._is_running() or self._settings["HttpApi"] != "1":
                return {"problem": self.problem or "The console's process is not running."}
            host, port = self._node_config.addresses[0], self._settings["ConsolePort"] or DEFAULT_PORT
        return {"url": f"https://{f'[{host}]' if ':' in host else host}:{port}/api/v1"}

    def link(self, link_id: str, who: str) -> Mapping[str, str]:
        """Create a sign-in link; see ``ClusterAccess.console_link``."""
        if self._wanted["ConsolePort"] == "0":
            raise ClusterError(
                "console-off", "The console is disabled. Enable it with: cluster config unset ConsolePort --private"
            )
        ticket = secrets.token_urlsafe(24)
        with self._lock:
            self._ensure_running()
            served = self._request({"ticket": ticket, "link": link_id, "who": who})
        with contextlib.suppress(OSError):  # The console is needed most when the disk is full.
            self._link_marker.touch(mode=0o600)
        return {"link": f"{served['address']}#ticket={ticket}", "fingerprint": served["fingerprint"]}

    def stop(self) -> None:
        """Stop the console process for good."""
        self._stopped.set()
        self._end_process()

    def _finish_process(self) -> None:
        """Let the process answer the request that has changed its settings, and tell its pages what follows it."""
        process, listener = self._process, self._listener
        if process is not None and self._is_running():
            successor = {"port": listener.port, "starts": listener.is_permanent} if listener else {"port": 0}
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.communicate(f"{json.dumps({'successor': successor})}\n", timeout=FINISH_TIMEOUT_S)
        self._end_process()

    def _end_process(self) -> None:
        process, self._process = self._process, None
        if process is not None:
            process.kill()
            process.wait()
            for pipe in (process.stdin, process.stdout):
                assert pipe is not None
                with contextlib.suppress(OSError):
                    pipe.close()
            self.sessions.end_all(links=False)

    def _supervise(self, wanted: Mapping[str, str]) -> None:
        """Apply the settings, and keep a permanent process running until they change."""
        while wanted is self._wanted and not self._stopped.is_set():
            with self._lock:
                if not _is_permanent(self._wanted):
                    if self._settings != self._wanted:
                        self._finish_process()
                    if not self._is_running() or self._served_hosts == self._hosts:
                        return
                try:
                    self._ensure_running()
                    self.problem = ""
                except ClusterError as error:
                    if error.message != self.problem:
                        log.warning("console.refused", because=error.message)
                    self.problem = error.message
            self._stopped.wait(RETRY_S if self.problem else CHECK_S)

    def _is_running(self) -> bool:
        process = self._process
        return process is not None and process.poll() is None

    def _ensure_running(self) -> None:
        if not self._is_running() or self._settings != self._wanted:
            self._start_process()
        hosts = self._hosts
        if hosts != self._served_hosts:
            answer = self._request({"addresses": hosts.addresses, "names": hosts.names})
            self._served_hosts = hosts
            for problem in answer["problems"]:
                log.warning("console.refused", because=problem)

    def _start_process(self) -> None:
        self._finish_process()
        if self._stopped.is_set():
            raise ClusterError("console-failed", "The console cannot be served: the service is stopping.")
        self._served_hosts = ClusterHosts()
        self._settings, file, port = self._wanted, self._node_config, self._wanted["ConsolePort"]
        own: dict[str, object] = {"host": file.addresses[0], "port": port or DEFAULT_PORT, "cluster": file.cluster_id}
        own["stays"] = _is_permanent(self._settings)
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
            answer = {"error": error_text(error)}
        if "error" in answer:
            self._end_process()
            raise ClusterError("console-failed", f"The console cannot be served: {answer['error']}.")
        return answer


def _is_permanent(settings: Mapping[str, str]) -> bool:
    port = settings["ConsolePort"]
    return port != "0" and (bool(port) or settings["HttpApi"] == "1")
