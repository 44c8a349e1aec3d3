"""A witness daemon on an additional machine of a lab."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path
from typing import Final

from cluster_cli.lab.lab import NETWORK, START_TIMEOUT_S, Lab, environment, eventually

COMMAND: Final = (sys.executable, "-m", "clussvc.service.main", "witness")


class WitnessDaemon:
    """Runs ``clussvc witness`` from its creation until :meth:`close`.

    Use it with ``cluster.command("/quorum", *daemon.options("NAME"))``.
    """

    def __init__(self, lab: Lab, address: str = f"{NETWORK}.92") -> None:
        self.url = f"witness://{address}"
        self.data = lab.directory / "witness-daemon"
        self._log = lab.directory / "witness-daemon.log"
        self._machine = lab.add_machine("witness")
        lab.plug("wd", self._machine, address=address, mac="02:77:00:00:00:ca")
        self.start()

    def start(self) -> None:
        """Start the daemon, and wait until it listens."""
        with self._log.open("wb") as log:
            words = ("setpriv", "--pdeathsig", "KILL", "--", *self._machine.enter(*COMMAND, "--data", str(self.data)))
            self.process = subprocess.Popen(
                words, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=environment(), cwd="/"
            )
        eventually(lambda: "listening" in self._log.read_text(), "the witness daemon listens")

    def run(self, *words: str) -> str:
        """Run an action of ``clussvc witness``, and return its output."""
        command = (*COMMAND, *words, "--data", str(self.data))
        return subprocess.run(command, capture_output=True, text=True, check=True, env=environment()).stdout

    def credential_file(self, name: str, action: str = "add") -> Path:
        """Issue a credential for a cluster, and return the file that holds it."""
        path = self.data.with_name(f"witness-{name}.credential")
        path.write_text(self.run(action, name))
        return path

    def options(self, name: str) -> tuple[str, str]:
        """Add a cluster, and return the options of ``cluster /quorum`` that make this its witness."""
        return f"/witness:{self.url}", f"/secretfile:credential={self.credential_file(name)}"

    def close(self) -> None:
        """Kill the daemon."""
        self.process.kill()
        self.process.wait(START_TIMEOUT_S)
