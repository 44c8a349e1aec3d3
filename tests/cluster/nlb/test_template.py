"""A farm from the template, on real nodes: clients reach every host, and a deployment replaces its program."""

from __future__ import annotations

import subprocess
import sys

from cluster_cli.lab.lab import eventually
from tests.lab.nlb_farm import FARM, SERVER, VIP, Farm

HOSTS = {"NODE1", "NODE2", "NODE3"}
PORT = 8123
REQUESTS = f"""
import urllib.request
opener = urllib.request.build_opener(urllib.request.ProxyHandler({{}}))
for _ in range(60):
    print(opener.open("http://{VIP}:{PORT}/whoami", timeout=10).read().decode().strip())
"""


def test_one_client_reaches_every_host_also_after_a_deployment(formed):
    farm, node = Farm(formed), formed.lab[1]

    def run(*words):
        done = node.cluster(*words)
        assert done.returncode == 0, done.stdout + done.stderr

    def answering_hosts():
        command = formed.lab.enter_client(sys.executable, "-c", REQUESTS)
        return set(subprocess.run(command, capture_output=True, text=True, timeout=120, check=True).stdout.split())

    def hosts():
        return farm.health(node)["hosts"]

    def all_have_a_share():
        return all(host["state"] in ("default", "converged") and host["rules"][0]["buckets"] for host in hosts())

    values = (f"program={sys.executable} {SERVER} {PORT}", "user=root", f"address={VIP}/24", f"port={PORT}")
    run("group", "create", FARM, "--template", "farm", *values)
    run("group", "start", FARM, "--timeout", "60")
    eventually(all_have_a_share, "the hosts have converged")
    assert HOSTS == answering_hosts()

    eventually(lambda: all(host["closing"] and not host["connections"] for host in hosts()), "none counts as open")

    run("deploy", f"{FARM} Program", "Environment=RELEASE=2", "--min-healthy", "0s")
    eventually(all_have_a_share, "the hosts have converged again")
    assert HOSTS == answering_hosts()
    run("group", "stop", FARM, "--timeout", "60")
    formed.command("group", FARM, "/delete", "/withresources", "/yes")
