"""ProbePort behind a real HAProxy, with one node in each of three subnets."""

import socket
import subprocess
import sys

import pytest

from cluster_cli.lab.cluster import CommandFailed
from cluster_cli.lab.lab import CLIENT_ADDRESS, environment, eventually
from cluster_cli.lab.routed import RoutedLab, ipv6_of
from tests.lab.cluster import Cluster
from tests.sites.addresses.support import SERVER, add_server, begin, closed_gate, fetch, wait_served, wait_server

PORT = 9000
FRONTENDS = {"tcp": 81, "http": 82, "ipv6": 83}


class Balancer:
    """HAProxy on the client machine, with a TCP probe, an HTTP probe, and an HTTP probe over IPv6."""

    def __init__(self, lab):
        self._socket = lab.directory / "haproxy.sock"
        lines = ["global", "maxconn 100", "nbthread 1", f"stats socket {self._socket}", "defaults", "mode tcp"]
        lines += [f"timeout {each} 2s" for each in ("connect", "client", "server", "check")]
        for name, port in FRONTENDS.items():
            lines += [f"listen {name}", f"bind :{port}", *(["option httpchk"] if name != "tcp" else [])]
            for node in lab.nodes:
                address = f"[{ipv6_of(node.address)}]" if name == "ipv6" else node.address
                lines.append(f"server {node.name} {address}:80 check port {PORT} inter 200 rise 1 fall 2")
        config = lab.directory / "haproxy.cfg"
        config.write_text("\n".join([*lines, ""]))
        command = lab.enter_client("setpriv", "--pdeathsig", "KILL", "haproxy", "-q", "-db", "-f", str(config))
        self.process = subprocess.Popen(command, env=environment())
        eventually(self._socket.exists, "HAProxy runs")

    def wait_for(self, *nodes):
        """Wait until exactly these nodes pass each kind of probe."""
        wanted = {(name, node.name) for name in FRONTENDS for node in nodes}
        eventually(lambda: self._passing() == wanted, f"only {[each.name for each in nodes]} pass", timeout_s=60)

    def _passing(self):
        with socket.socket(socket.AF_UNIX) as connection:
            connection.connect(str(self._socket))
            connection.sendall(b"show stat -1 4 -1\n")
            with connection.makefile() as lines:
                rows = [line.split(",") for line in lines if "," in line]
        return {(row[0], row[1]) for row in rows[1:] if row[17].startswith("UP")}


@pytest.fixture(scope="module")
def formed(directory):
    with RoutedLab(directory=directory, sites=(1, 1, 1), ipv6=True) as lab:
        cluster = Cluster(lab)
        cluster.form("loopback")
        cluster.command("group", "WEB", "/create")
        for name, kind, values in (
            ("IP", "IP Address", ("Address=192.0.2.50", "SubnetMask=255.255.255.255")),
            ("IPv6", "IPv6 Address", ("Address=2001:db8::50", "PrefixLength=128")),
        ):
            create = ("res", name, "/create", "/group:WEB", f"/type:{kind}")
            cluster.command(*create, "/priv", *values, f"ProbePort={PORT}")
        add_server(cluster, "IP", "IPv6")
        cluster.command("group", "WEB", "/online:NODE1", "/wait:60")
        balancer = Balancer(lab)
        with balancer.process:
            try:
                yield cluster, balancer
            finally:
                balancer.process.kill()


@pytest.fixture
def cluster(formed):
    formed[0].reset()
    formed[1].wait_for(formed[0].lab[1])
    return formed[0]


@pytest.fixture
def balancer(formed):
    return formed[1]


def test_the_port_closes_before_the_server_stops_and_opens_after_it_starts(cluster, balancer):
    lab = cluster.lab
    with closed_gate(cluster):
        begin(cluster, "group", "WEB", "/moveto:NODE2")
        wait_server(cluster, "Offline Pending")
        assert fetch(lab, lab[1].address) == "NODE1"
        assert fetch(lab, lab[1].address, PORT) == ""
    balancer.wait_for(lab[2])
    for port in FRONTENDS.values():
        wait_served(lab, lab[2], CLIENT_ADDRESS, port)

    cluster.command("res", SERVER, "/offline", "/wait:60")
    balancer.wait_for()
    with closed_gate(cluster):
        begin(cluster, "res", SERVER, "/online")
        wait_server(cluster, "Online Pending")
        assert "192.0.2.50" in lab[2].addresses()
        assert fetch(lab, lab[2].address, PORT) == ""
    balancer.wait_for(lab[2])


def test_clients_follow_a_crash(cluster, balancer):
    lab = cluster.lab
    lab[1].crash()
    cluster.wait_nodes({"NODE1": "Down", "NODE2": "Up", "NODE3": "Up"}, on=lab[2])

    eventually(lambda: fetch(lab, CLIENT_ADDRESS, FRONTENDS["tcp"]), "another node serves", timeout_s=60)
    balancer.wait_for(cluster.owner(on=lab[2]))


def test_the_port_is_closed_during_a_suspension_and_opens_again(cluster, balancer):
    """The load balancer still reaches the node that has lost its lease."""
    lab = cluster.lab
    cluster.command("group", "WEB", "/prop", "FailoverDelay=120")
    server = [each.pid for each in lab[1].processes() if "NODE1" in each.argv and "-Sc" in each.argv]
    for site in (2, 3):
        lab.cut_link(1, site)
    try:
        balancer.wait_for()
    finally:
        for site in (2, 3):
            lab.heal_link(1, site)

    balancer.wait_for(lab[1])
    assert server and set(server) <= {each.pid for each in lab[1].processes()}
    cluster.command("group", "WEB", "/prop", "FailoverDelay=0")


def test_the_port_closes_with_the_lease_of_a_frozen_service(cluster):
    lab = cluster.lab
    lab[1].freeze_service()

    eventually(lambda: str(PORT) not in lab[1].run("ss", "-Hltn").stdout, "the port is closed")


def test_a_new_resource_does_not_close_the_port(cluster):
    cluster.command("res", "New", "/create", "/group:WEB", "/type:Generic Application")
    cluster.command("res", "New", "/adddep:IP")

    assert fetch(cluster.lab, cluster.lab[1].address, PORT) == "NODE1"
    cluster.command("res", "New", "/delete")


def test_validation_finds_a_taken_and_a_blocked_port(cluster):
    lab = cluster.lab
    rules = f"add table inet t; add chain inet t c {{ type filter hook input priority 0; tcp dport {PORT} drop; }}"
    assert lab[3].run("nft", rules).returncode == 0
    program = f"import socket; s = socket.create_server(('', {PORT})); print(flush=True); input()"
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen(lab[2].enter(sys.executable, "-Sc", program), env=environment(), **pipes) as squatter:
        squatter.stdout.readline()
        report = " ".join(lab[1].cluster("validate").stdout.split())
        squatter.stdin.write(b"\n")
    lab[3].run("nft", "delete table inet t")

    assert f"the probe port {PORT} is taken by python" in report
    assert f"nftables blocks TCP port {PORT} (probe port of IP)" in report
    assert "taken on NODE1" not in report


def test_the_cluster_cannot_take_the_port(cluster):
    with pytest.raises(CommandFailed, match=f"port {PORT} is the ProbePort of resource"):
        cluster.command("/priv", f"MetricsPort={PORT}")
