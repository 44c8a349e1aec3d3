"""One isolated machine that runs all nodes of a stored cluster on loopback addresses.

The stored data contain paths, addresses and ports. The machine has its own network, and sees its directory at ``ROOT``,
so that any number of stored clusters can run at the same time. It needs root, or a user namespace, as the lab does.
"""

from __future__ import annotations

import contextlib
import signal
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

from clussvc.setup.node_config import NodeConfig, read_node_config
from cluster_cli.lab.cgroups import remove_groups
from cluster_cli.lab.lab import NODE_INIT, Holder, Process, environment, processes_in
from tests.preloaded import Started

ROOT = Path("/var/local")
"""Where the machine sees its directory. Every Linux has this mount point, and nothing that the tests need is in it."""
TIMEOUT_S = 90.0


class Machine:
    """A running machine, for a ``with`` statement. Node 1 is NODE1, with its files in ``n1`` of the directory."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.release: Path | None = None
        """The directory of the release that is started, or None for this checkout."""
        self._services: dict[int, Started] = {}
        namespaces = ("--net", "--pid", "--fork", "--mount", "--uts", "--ipc")
        options = (*namespaces, "--kill-child=SIGKILL", "--mount-proc", "--propagation=private")
        self._holder = Holder(options, (sys.executable, "-IS", str(NODE_INIT), "stored"), directory / "init.out")
        subprocess.run(self.enter("mount", "--bind", str(directory), str(ROOT)), check=True)

    def __enter__(self) -> Machine:
        return self

    def __exit__(self, *_: object) -> None:
        self._holder.stop()
        for service in self._services.values():
            service.wait(TIMEOUT_S)
        remove_groups(self.directory)

    @property
    def nodes(self) -> list[int]:
        """The numbers of the nodes that have been set up."""
        return nodes_in(self.directory)

    def socket(self, node: int) -> Path:
        """Return the node's socket, as seen from outside the machine."""
        return self.directory / f"n{node}/admin.sock"

    def enter(self, *words: str) -> list[str]:
        """Return the command line that runs a command on the machine."""
        return ["nsenter", "-t", str(self._holder.pid), "-n", "-p", "-m", "-u", "-i", "--", *words]

    def environment(self) -> dict[str, str]:
        return environment(TZ="UTC", **({"PYTHONPATH": str(self.release)} if self.release else {}))

    def processes(self) -> list[Process]:
        """Return the machine's processes, except PID 1."""
        inside = processes_in(frozenset({self._holder.pid_namespace}))
        return [process for process in inside if process.pid != self._holder.pid]

    def set_up(self, node: int, *words: str) -> None:
        """Run ``clussvc create`` or ``clussvc join`` for a node."""
        home = ROOT / f"n{node}"
        (self.directory / home.name).mkdir()
        identity = ("--node", f"NODE{node}", "--address", f"127.0.0.1{node}")
        ports = ("--port", f"334{node}", "--admin-port", f"335{node}")
        paths = ("--config", f"{home}/node.toml", "--data", f"{home}/data", "--socket", f"{home}/admin.sock")
        assert self._clussvc(node, *words, *identity, *ports, *paths).wait(TIMEOUT_S) == 0, self.output(node)

    def start(self, *nodes: int, switches: tuple[str, ...] = ()) -> None:
        """Start the services of these nodes, or of all, without waiting."""
        for node in nodes or self.nodes:
            assert not self.is_running(node)
            self._services[node] = self._clussvc(node, "run", "--config", f"{ROOT}/n{node}/node.toml", *switches)

    def stop(self, *nodes: int) -> None:
        """Stop the services of these nodes, or of all, cleanly, and wait for them."""
        self._signal(nodes, signal.SIGTERM)

    def kill(self, *nodes: int) -> None:
        """Kill the services of these nodes, or of all, and wait for them. Their monitors stop the resources."""
        self._signal(nodes, signal.SIGKILL)

    def is_running(self, node: int) -> bool:
        return node in self._services and self._services[node].poll() is None

    def output(self, node: int) -> str:
        """Return everything that the node's ``clussvc`` has printed, including its service log."""
        path = self.directory / f"n{node}.out"
        return path.read_text(errors="replace") if path.exists() else ""

    def _signal(self, nodes: tuple[int, ...], number: signal.Signals) -> None:
        services = [self._services[node] for node in nodes or self._services]
        for service in services:
            with contextlib.suppress(ProcessLookupError):
                service.send_signal(number)
        for service in services:
            service.wait(TIMEOUT_S)

    def _clussvc(self, node: int, *words: str) -> Started:
        with (self.directory / f"n{node}.out").open("ab") as output:
            variables = self.environment()
            return Started(words, output=output, machine=self._holder.pid, environment=variables, release=self.release)


def nodes_in(directory: Path) -> list[int]:
    """Return the numbers of the nodes that have their files in a directory."""
    return sorted(int(path.parent.name[1:]) for path in directory.glob("n?/node.toml"))


def node_file(directory: Path, node: int) -> NodeConfig:
    """Return a node's configuration file, with the paths that are valid outside the machine."""
    file = read_node_config(directory / f"n{node}/node.toml")
    return replace(file, data=directory / file.data.relative_to(ROOT), socket=directory / file.socket.relative_to(ROOT))
