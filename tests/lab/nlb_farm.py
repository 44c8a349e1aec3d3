"""NLB farm: a load-balanced cluster on the lab's machines, created with ordinary commands, and its clients."""

from __future__ import annotations

import io
import json
import subprocess
import sys
import threading
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, redirect_stderr, redirect_stdout
from pathlib import Path
from typing import Any, Final

from cluster_cli.lab.lab import CLIENT_ADDRESS, NETWORK, Holder, Node, WaitTimeout, environment, eventually
from cluster_cli.nlb_main import execute
from tests.lab.cluster import Cluster

VIP: Final = f"{NETWORK}.210"
FARM: Final = "FARM"
SERVER: Final = Path(__file__).with_name("balanced_server.py")
CLIENTS: Final = Path(__file__).with_name("load_generator.py")
HOST_PROCESS: Final = "clussvc.resources.types.nlb.host.main"


class Farm:
    """A load-balanced cluster, its clients, and the ``nlb`` program."""

    def __init__(self, cluster: Cluster, *, client: Holder | None = None, name: str = FARM) -> None:
        """``client`` is the machine on which the clients run, if not the lab's client machine."""
        self.cluster = cluster
        self.lab = cluster.lab
        self._client = client
        self._name = name

    def nlb(self, *words: str, on: Node | None = None) -> str:
        """Run ``nlb`` on a node, assert that it succeeds, and return its output."""
        completed = self.run(*words, on=on)
        assert completed.returncode == 0, (
            f"nlb {' '.join(words)}: {completed.returncode}\n{completed.stdout}{completed.stderr}"
        )
        return completed.stdout

    def nlb_output(self, *words: str, on: Node) -> str:
        """Run ``nlb`` on a node and return its output, whatever the exit code."""
        return self.run(*words, on=on).stdout

    def run(self, *words: str, on: Node | None = None) -> subprocess.CompletedProcess[str]:
        """Run ``nlb`` on a node, without a terminal."""
        return subprocess.run(
            [sys.executable, "-m", "cluster_cli.nlb_main", *words],
            capture_output=True,
            text=True,
            timeout=90,
            check=False,
            cwd="/",
            env=environment(CLUSSVC_SOCKET=str((on or self.lab[1]).socket)),
        )

    def status(self, on: Node) -> dict[str, Any]:
        """Return the parsed output of ``nlb query`` on a node. It has no hosts if the node does not respond.

        The program runs inside this process, because polling with new processes would overload the host.
        """
        with io.StringIO() as answer, redirect_stdout(answer), redirect_stderr(io.StringIO()):
            status = execute(("query", self._name), json=True, socket_path=str(on.socket))
            found: dict[str, Any] = json.loads(answer.getvalue())[0] if status == 0 else {"hosts": []}
            return found

    def health(self, on: Node) -> dict[str, Any]:
        """Return the parsed output of ``nlb health`` on a node, with the exit code under ``exit``."""
        with io.StringIO() as answer, redirect_stdout(answer):
            status = execute(("health", self._name), json=True, socket_path=str(on.socket))
            return {**json.loads(answer.getvalue())[0], "exit": status}

    def states(self, on: Node) -> dict[str, str]:
        """Return the state of every host."""
        return {host["node"]: host["state"] for host in self.status(on)["hosts"]}

    def wait_converged(self, *names: str) -> None:
        """Wait until each of these hosts reports that exactly these hosts have converged, and their servers listen."""
        seen: dict[str, Any] = {}

        def converged() -> bool:
            for name in names:
                seen[name] = self.status(self.lab.named(name))["hosts"]
                hosts = {host["node"]: host for host in seen[name]}
                if not set(names) <= set(hosts) or hosts[name]["state"] not in ("default", "converged"):
                    return False
                if hosts[name]["members"] != sorted(hosts[each]["id"] for each in names):
                    return False
            return True

        try:
            eventually(converged, "converged", timeout_s=60)
        except WaitTimeout:
            logs = "\n".join(node.tail() for node in self.lab.nodes)
            raise WaitTimeout(f"{names} do not converge: {seen}\n{logs}") from None
        # A Generic Application is online as soon as its process exists.
        eventually(lambda: not any(_server_is_starting(self.lab.named(name)) for name in names), "the servers listen")

    def wait_applied(self, *names: str) -> None:
        """Wait until these hosts use the current parameters. Until then they report their previous convergence."""
        nodes = [self.lab.named(name) for name in names]
        self.cluster.wait_caught_up(*nodes)
        eventually(
            lambda: all("are in use" in self.nlb_output("reload", self._name, on=node) for node in nodes),
            "the hosts use the current parameters",
        )

    def clients(self, what: str, *numbers: float, address: str = VIP) -> Any:
        """Run the load generator and return its parsed output."""
        args = (sys.executable, str(CLIENTS), what, address, "80", *map(str, numbers))
        elsewhere = ["nsenter", "-t", str(self._client.pid), "-n", "--", *args] if self._client is not None else None
        completed = subprocess.run(
            elsewhere or self.lab.enter_client(*args),
            capture_output=True,
            text=True,
            timeout=120,
            check=True,
        )
        return json.loads(completed.stdout)

    def answers(self, count: int = 200, first: int = 0, address: str = VIP) -> Counter[str | None]:
        """Connect ``count`` clients with distinct addresses, and count the responses per host. None counts failures."""
        return Counter(self.clients("connect", count, first, address=address))

    def host_process(self, node: Node) -> int:
        """Return the id of the host process on a machine."""
        return next(one.pid for one in node.processes() if one.runs(HOST_PROCESS))

    def restart(self, node: Node) -> None:
        """Boot a crashed machine and start its service."""
        node.boot()
        self.lab.node_ip(node, ROUTE)
        node.start_service()

    def require_quorum(self, value: str) -> None:
        """Restart all hosts with another value of QuorumRequired."""
        self.cluster.command("group", FARM, "/offline", "/wait:60")
        self.cluster.command("group", FARM, "/prop", f"QuorumRequired={value}")
        self.cluster.command("group", FARM, "/online", "/wait:60")
        self.wait_converged(*self.states(self.lab[1]))

    def change_mode(self, mode: str, *more: str) -> None:
        """Take all hosts offline, change the operation mode and any further properties, and bring them online."""
        self.cluster.command("group", FARM, "/offline", "/wait:60")
        self.cluster.command("res", FARM, "/priv", f"OperationMode={mode}", *more)
        self.cluster.command("group", FARM, "/online", "/wait:60")

    def capture(self, node: str, what: str, *fields: str, frames: int = 0, duration_s: int = 20) -> list[list[str]]:
        """Capture these fields of each frame with tshark on a machine, up to ``frames`` frames or ``duration_s``."""
        completed = self.lab.named(node).run(
            *("tshark", "-i", "eth0", "-f", what, "-l", "-a", f"duration:{duration_s}", "-T", "fields"),
            *(("-c", str(frames)) if frames else ()),
            *(word for field in fields for word in ("-e", field)),
        )
        assert completed.returncode == 0, completed.stderr
        return [(line + "\t" * len(fields)).split("\t")[: len(fields)] for line in completed.stdout.splitlines()]

    def foreign_frames(self, node: str) -> int:
        """Count the frames for the virtual address that a machine receives while 20 clients send requests."""
        heard: list[list[str]] = []
        listener = threading.Thread(
            target=lambda: heard.extend(self.capture(node, f"ip dst {VIP}", "eth.dst", duration_s=3))
        )
        listener.start()
        # tshark takes a second to start.
        while listener.is_alive():
            self.answers(20)
            listener.join(0.3)
        return len(heard)

    def drip(self, count: int, lines: int) -> Downloads:
        """Start ``count`` slow downloads, which take 50 ms per line."""
        return Downloads(self, count, lines)

    @contextmanager
    def idle_connections(self, count: int, address: str = VIP) -> Iterator[list[str]]:
        """Keep connections of the first ``count`` clients idle. Afterwards the list has the answer on each of them."""
        args = self.lab.enter_client(sys.executable, str(CLIENTS), "idle", address, "80", str(count))
        answers: list[str] = []
        with subprocess.Popen(args, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
            try:
                assert process.stdout is not None
                assert process.stdout.readline() == "begun\n"
                yield answers
                answers += json.loads(process.communicate(timeout=120)[0])
            finally:
                process.kill()


def _server_is_starting(node: Node) -> bool:
    runs = any(str(SERVER) in one.argv for one in node.processes())
    return runs and not node.run("ss", "-Hltn", "sport = 80").stdout


class Downloads:
    """Slow downloads. The constructor returns when all have started."""

    def __init__(self, farm: Farm, count: int, lines: int) -> None:
        self._lines = lines
        self._process = subprocess.Popen(
            farm.lab.enter_client(sys.executable, str(CLIENTS), "drip", VIP, "80", str(count), str(lines)),
            stdout=subprocess.PIPE,
            text=True,
        )
        assert self._process.stdout is not None
        assert self._process.stdout.readline() == "begun\n"

    def complete(self) -> Counter[str]:
        """Wait for the downloads and count them per host. Fails if one was interrupted or changed hosts."""
        output, _ = self._process.communicate(timeout=90)
        served: Counter[str] = Counter()
        for body in json.loads(output):
            assert body is not None, output
            names = [line.split()[0] for line in body.splitlines()]
            assert [names[0]] * self._lines == names
            served[names[0]] += 1
        return served


ROUTE: Final = f"route add 10.79.0.0/16 via {CLIENT_ADDRESS}"
"""Route to the source addresses of the client machine."""
MANY_ADDRESSES: Final = "route add local 10.79.0.0/16 dev lo"
"""Route that makes the whole network local to the client machine, so that each client has its own address."""


def open_farm(
    cluster: Cluster, profile: str, hosts: Sequence[str], affinity: str = "None", *, needs_quorum: bool = False
) -> Farm:
    """Form a cluster of all machines, and bring a load-balanced group online with a backend server on each host."""
    lab = cluster.lab
    cluster.form(profile)
    lab.client_ip(MANY_ADDRESSES)
    for node in lab.nodes:
        lab.node_ip(node, ROUTE)
    farm = Farm(cluster)
    farm.nlb(
        *("create", FARM, f"/ip:{VIP}", "/mask:255.255.255.0", f"/hosts:{','.join(hosts)}"),
        f"/rule:All 80 TCP Multiple {affinity}",
    )
    cluster.command(
        *("res", "Web", "/create", f"/group:{FARM}", "/type:Generic Application"),
        *("/priv", f"CommandLine={sys.executable} {SERVER} 80"),
    )
    if needs_quorum:
        cluster.command("group", FARM, "/prop", "QuorumRequired=1")
    # By default, a connection that the client has closed is tracked for another minute.
    cluster.command("res", FARM, "/priv", "TCPConnectionTimeout=2")
    cluster.command("group", FARM, "/online", "/wait:60")
    return farm
