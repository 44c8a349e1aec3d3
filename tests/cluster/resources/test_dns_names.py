"""DNS names: a client that knows only a group's name reaches it on any node."""

from __future__ import annotations

import subprocess
import sys
import time

import pytest

from cluster_cli.lab.lab import CLIENT_ADDRESS, NETWORK, eventually
from tests.lab.cluster import Cluster
from tests.lab.dns_server import KEY, NameServer

FOUR, SIX, PORT = f"{NETWORK}.210", "fd77:77::210", "8080"
SERVER = f"""
import os, socket
listener = socket.create_server(("::", {PORT}), family=socket.AF_INET6, dualstack_ipv6=True)
while True:
    client, _ = listener.accept()
    client.sendall(f"{{socket.gethostname()}} on {{os.environ['CLUSSVC_NODE']}}".encode())
    client.close()
"""
CLIENT = "import socket, sys; print(socket.create_connection((sys.argv[1], sys.argv[2]), timeout=1).recv(99).decode())"

pytestmark = pytest.mark.skipif(NameServer.missing(), reason="needs the packages bind9 and bind9-dnsutils")


def test_a_name_leads_to_the_group_before_and_after_a_failover(cluster: Cluster) -> None:
    """Works over IPv4 and IPv6. On every node, the program sees the network name as its host name."""
    lab = cluster.lab
    first, second, third = lab.nodes
    program = lab.directory / "named_server.py"
    program.write_text(SERVER)
    lab.client_ip("address replace fd77:77::100/64 dev eth0 nodad")

    def asked(kind: str) -> str:
        """Resolve the name, connect to it, and return the response."""
        for address in dns.query("fs1.corp.test", kind):
            args = lab.enter_client(sys.executable, "-c", CLIENT, address, PORT)
            return subprocess.run(args, capture_output=True, text=True, timeout=20).stdout.strip()
        return "no address"

    def served_by(node: str) -> None:
        for kind in ("A", "AAAA"):
            eventually(lambda kind=kind: asked(kind) == f"FS1 on {node}", f"{node} answers at the {kind} of the name")

    with NameServer(lab.directory / "named", CLIENT_ADDRESS, 53, lab.enter_client()) as dns:
        cluster.command("group", "NAMED", "/create")
        create = ("/create", "/group:NAMED")
        cluster.command(
            "res", "Four", *create, "/type:IP Address", "/priv", f"Address={FOUR}", "SubnetMask=255.255.255.0"
        )
        cluster.command("res", "Six", *create, "/type:IPv6 Address", "/priv", f"Address={SIX}", "Network=eth0")
        named = ("Name=FS1", "DnsSuffix=corp.test", f"DnsServers={CLIENT_ADDRESS}", f"TsigKey={KEY}", "RequireDNS=1")
        cluster.command("res", "Name", *create, "/type:Network Name", "/priv", *named)
        line = f"CommandLine={sys.executable} {program}"
        cluster.command("res", "Server", *create, "/type:Generic Application", "/priv", line, "UseNetworkName=1")
        for upper, lower in (("Name", "Four"), ("Name", "Six"), ("Server", "Name")):
            cluster.command("res", upper, f"/adddep:{lower}")
        cluster.command("group", "NAMED", f"/moveto:{second.name}")
        cluster.command("group", "NAMED", "/online", "/wait:60")
        served_by(second.name)

        start_s = time.monotonic()
        second.crash()
        eventually(lambda: asked("AAAA").startswith("FS1 on"), "the name leads to another node")
        print(f"a client that asks for the name was served again {time.monotonic() - start_s:.2f} s after the crash")
        cluster.wait_caught_up(first, third)
        state = cluster.group("NAMED", on=first)
        assert state is not None and state.node != second.name
        served_by(state.node)
        cluster.fail_back("NAMED", second)
        served_by(second.name)
        cluster.command("group", "NAMED", "/prop", "AutoFailbackType=0")
        cluster.command("group", "NAMED", f"/moveto:{first.name}", "/wait:60")
        served_by(first.name)

        cluster.command("group", "NAMED", "/offline", "/wait:60")
        assert [] == dns.query("fs1.corp.test")
        for resource in ("Server", "Name", "Six", "Four"):
            cluster.command("res", resource, "/delete")
        cluster.command("group", "NAMED", "/delete")
