"""Requests per second through a real farm, against its host's own address and against HAProxy.

wrk asks nginx for a short fixed response. Each round measures every route for a second, directly after the others and
in alternating order, so that a ratio within a round does not depend on the machine's slower changes.
"""

from __future__ import annotations

import contextlib
import re
import subprocess
import tempfile
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Final

from benchmarks.published.results import Row
from clussvc.model.settings import AUTO
from cluster_cli.lab.lab import NETWORK, OTHER_NETWORK, Holder, Lab, Node, environment, eventually
from tests.lab.cluster import Cluster
from tests.lab.nlb_farm import FARM, VIP, Farm

HOSTS: Final = 3
CONNECTIONS: Final = 64
PROXY_ADDRESS: Final = f"{NETWORK}.80"
PROXY_BACKEND_ADDRESS: Final = f"{OTHER_NETWORK}.80"
STOP_TIMEOUT_S: Final = 10
WORKLOADS: Final = {"keep-alive": (), "close": ("--header", "Connection: close")}
"""The options of wrk, for connections that stay open and for one connection per request."""

NGINX: Final = """daemon off;
master_process off;
pid {directory}/nginx.pid;
events {{ worker_connections 1024; }}
http {{
    access_log off;
    keepalive_requests 1000000;
    server {{ listen 80 backlog=1024; return 200 "hello\\n"; }}
}}
"""
HAPROXY: Final = """global
    maxconn 1000
listen web
    mode tcp
    bind :80
    balance roundrobin
    timeout connect 5s
    timeout client 30s
    timeout server 30s
"""


@dataclass(frozen=True, slots=True)
class Route:
    """An address that the client of a lab can ask."""

    lab: Lab
    address: str


@contextlib.contextmanager
def _new_lab(nodes: int, networks: int = 1) -> Iterator[Lab]:
    with (
        tempfile.TemporaryDirectory(prefix="lab-", ignore_cleanup_errors=True) as directory,
        Lab(directory=Path(directory), nodes=nodes, networks=networks) as lab,
    ):
        yield lab


@contextlib.contextmanager
def _server(machine: Holder, *words: str) -> Iterator[None]:
    """Run a server in the network of a machine, from the moment it listens."""
    command = machine.enter("setpriv", "--pdeathsig", "KILL", "--", *words)
    with subprocess.Popen(command, stdin=subprocess.DEVNULL, env=environment()) as process:

        def listens() -> bool:
            assert process.poll() is None, f"{words[0]} has exited"
            return bool(machine.run("ss", "-Hltn", "sport = 80").stdout)

        try:
            eventually(listens, f"{words[0]} listens")
            yield
        finally:
            process.kill()
            process.wait(STOP_TIMEOUT_S)


def _nginx(node: Node) -> contextlib.AbstractContextManager[None]:
    assert node.holder is not None
    configuration = node.directory / "nginx.conf"
    configuration.write_text(NGINX.format(directory=node.directory))
    return _server(node.holder, "nginx", "-e", "stderr", "-c", str(configuration))


def _haproxy(lab: Lab) -> contextlib.AbstractContextManager[None]:
    """HAProxy has its own machine, and reaches the servers over the second network, where the farm has no filter."""
    machine = lab.add_machine("proxy")
    for network, address in enumerate((PROXY_ADDRESS, PROXY_BACKEND_ADDRESS)):
        lab.plug(f"proxy{network}", machine, address=address, mac=f"02:77:00:00:{network:02x}:80", network=network)
    # Its connections to the servers would otherwise run out of ports.
    machine.run("sysctl", "-w", "net.ipv4.tcp_tw_reuse=1").check_returncode()
    servers = "".join(f"    server {node.name} {node.network_addresses[1]}:80\n" for node in lab.nodes)
    configuration = lab.directory / "haproxy.cfg"
    configuration.write_text(HAPROXY + servers)
    return _server(machine, "haproxy", "-db", "-f", str(configuration))


def _start_farm(lab: Lab, filter_mode: str) -> None:
    """Create a farm of all nodes. Its rule has no affinity, because all connections come from one address."""
    names = [node.name for node in lab.nodes]
    cluster = Cluster(lab)
    cluster.form(AUTO)
    farm = Farm(cluster)
    farm.nlb(
        *("create", FARM, f"/ip:{VIP}", "/mask:255.255.255.0", f"/hosts:{','.join(names)}"),
        "/rule:All 80 TCP Multiple None",
    )
    cluster.command("res", FARM, "/priv", f"FilterMode={filter_mode}")
    cluster.command("group", FARM, "/online", "/wait:60")
    farm.wait_converged(*names)


def ask(route: Route, workload: str) -> Row:
    """Send requests for a second, and return their rate and the number that failed."""
    options = ("--threads", "1", "--connections", str(CONNECTIONS), "--duration", "1s", *WORKLOADS[workload])
    completed = route.lab.client.network.run("wrk", *options, f"http://{route.address}/")
    rate = re.search(r"Requests/sec:\s+([\d.]+)", completed.stdout)
    assert rate is not None, f"wrk failed on {route.address}: {completed.stdout}{completed.stderr}"
    errors = " ".join(re.findall(r"(?:Socket errors|Non-2xx or 3xx responses):(.*)", completed.stdout))
    return {"per_second": round(float(rate[1])), "failed": sum(map(int, re.findall(r"\d+", errors)))}


def _is_served(route: Route) -> bool:
    return bool(ask(route, "keep-alive")["per_second"])


def _interleave(routes: Mapping[str, Route], rounds: int) -> Iterator[Row]:
    for name, route in routes.items():
        eventually(partial(_is_served, route), f"the route {name} is served")
    for workload in WORKLOADS:
        for number in range(1, rounds + 1):
            for name in list(routes)[:: 1 if number % 2 else -1]:
                yield {"workload": workload, "round": number, "route": name, **ask(routes[name], workload)}


@contextlib.contextmanager
def one_host_routes(filter_mode: str = "auto") -> Iterator[dict[str, Route]]:
    """Yield a farm of one host, that host's own address, and an equal machine in a lab without a cluster."""
    with _new_lab(1) as lab, _new_lab(1) as plain, _nginx(lab[1]), _nginx(plain[1]):
        _start_farm(lab, filter_mode)
        yield {"own": Route(lab, lab[1].address), "farm": Route(lab, VIP), "plain": Route(plain, plain[1].address)}


@contextlib.contextmanager
def proxy_routes(filter_mode: str = "auto") -> Iterator[dict[str, Route]]:
    """Yield a farm, and HAProxy in front of the same servers."""
    with _new_lab(HOSTS, networks=2) as lab, contextlib.ExitStack() as servers:
        for node in lab.nodes:
            servers.enter_context(_nginx(node))
        servers.enter_context(_haproxy(lab))
        _start_farm(lab, filter_mode)
        yield {"farm": Route(lab, VIP), "haproxy": Route(lab, PROXY_ADDRESS)}


def one_host(rounds: int) -> Iterator[Row]:
    """Yield a row for each workload, round and route of a farm with one host."""
    with one_host_routes() as routes:
        yield from _interleave(routes, rounds)


def beside_haproxy(rounds: int) -> Iterator[Row]:
    """Yield a row for each workload and round, for a farm and for HAProxy."""
    with proxy_routes() as routes:
        yield from _interleave(routes, rounds)
