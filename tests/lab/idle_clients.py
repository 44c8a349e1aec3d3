"""TCP clients that wait without sending anything, and the group that serves them."""

from __future__ import annotations

import ctypes
import os
import resource
import selectors
import socket
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from cluster_cli.lab.lab import Holder, Node, eventually
from tests.lab import idle_server
from tests.lab.cluster import Cluster
from tests.lab.metrics import METRICS_PORT, metric

SERVER = "WEB Server"
_NETWORK_NAMESPACE = 0x40000000


def create_group(cluster: Cluster, addresses: dict[str, Sequence[str]]) -> None:
    """Start the group WEB on NODE1, with an echo server and address resources that have these properties."""
    cluster.command("/priv", f"MetricsPort={METRICS_PORT}")
    cluster.command("/prop", "QuarantineThreshold=0")
    cluster.command("group", "WEB", "/create")
    values = f"ScriptFilepath={idle_server.__file__}", f"Folder={cluster.lab.directory}"
    cluster.command("res", SERVER, "/create", "/group:WEB", "/type:Generic Script", "/priv", *values)
    for name, (address, *more) in addresses.items():
        kind = "IPv6 Address" if ":" in address else "IP Address"
        cluster.command("res", name, "/create", "/group:WEB", f"/type:{kind}", "/priv", f"Address={address}", *more)
        cluster.command("res", SERVER, f"/adddep:{name}")
    cluster.command("group", "WEB", "/online:NODE1", "/wait:60")


def online_s(cluster: Cluster) -> float:
    """Return the time of day at which the echo server last began to listen."""
    return float(Path(cluster.lab.directory, "online").read_text())


def wait_known(cluster: Cluster, name: str, count: int, nodes: Sequence[Node] = ()) -> None:
    """Wait until these nodes, or all that run, know of at least that many connections of an address resource."""
    for node in nodes or [each for each in cluster.lab.nodes if each.up]:
        eventually(
            lambda node=node: (metric(cluster.lab, node, "address_connections", resource=name) or 0) >= count,
            f"{node.name} knows {count} connections of {name}",
            timeout_s=60,
        )


def sockets_of(machine: Holder, family: int, count: int) -> list[socket.socket]:
    """Create TCP sockets in the network namespace of a machine."""

    def create() -> list[socket.socket]:
        with open(f"/proc/{machine.pid}/ns/net") as namespace:
            assert ctypes.CDLL(None).setns(namespace.fileno(), _NETWORK_NAMESPACE) == 0
        return [socket.socket(family) for _ in range(count)]

    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    with ThreadPoolExecutor(1) as thread:
        return thread.submit(create).result()


class IdleClients:
    """Connections from one machine to the echo server. Use it in a ``with`` statement."""

    def __init__(self, machine: Holder, address: str, count: int = 1, *, port: int = 0) -> None:
        """``port`` is the local port of a single connection."""
        self.sockets = sockets_of(machine, socket.AF_INET6 if ":" in address else socket.AF_INET, count)
        try:
            for each in self.sockets:
                each.settimeout(60)
                if port:
                    each.bind(("", port))
                each.connect((address, idle_server.PORT))
            self.echo()
        except BaseException:
            self.__exit__()
            raise

    def __enter__(self) -> IdleClients:
        return self

    def __exit__(self, *_: object) -> None:
        for each in self.sockets:
            each.close()

    def echo(self) -> None:
        """Check that every connection works, and leave nothing unacknowledged that would be sent again."""
        for each in self.sockets:
            each.sendall(b"?")
            assert each.recv(1) == b"?"
            each.setsockopt(socket.IPPROTO_TCP, socket.TCP_QUICKACK, 1)

    def resets(self, timeout_s: float = 60) -> list[float]:
        """Wait until all connections have ended, or that long. Return the time of day of each end, which is a reset."""
        deadline_s, times = time.monotonic() + timeout_s, []
        with selectors.DefaultSelector() as selector:
            for each in self.sockets:
                selector.register(each, selectors.EVENT_READ)
            while selector.get_map() and (ready := selector.select(max(deadline_s - time.monotonic(), 0))):
                times += [time.time()] * len(ready)
                for key, _ in ready:
                    selector.unregister(key.fd)
                    try:
                        found = os.read(key.fd, 1)
                    except ConnectionResetError:
                        continue
                    raise AssertionError(f"a connection has read {found!r} instead of being reset")
        return times
