"""``/nodes:`` for machines without a common subnet. A script that enters the lab's machines stands in for ssh."""

import shlex
import subprocess
import sys

from cluster_cli.lab.lab import environment
from tests.cluster.conftest import short_directory
from tests.guides.runner import LAB


def test_cluster_is_validated_created_and_extended_across_subnets():
    with short_directory() as base:
        lab = [*LAB, "--dir", f"{base}/lab"]
        variables = environment(CLUSSVC_SSH=shlex.join([*lab, "on"]), CLUSSVC_CERTS=f"{base}/certificates")

        def cluster(*words):
            """Run the command in the client's network. It keeps the host's processes, to enter the other machines."""
            argv = ["nsenter", f"--net={network}", sys.executable, "-m", "cluster_cli.main", *words]
            done = subprocess.run(argv, capture_output=True, text=True, env=variables, check=False)
            assert done.returncode == 0, done.stdout + done.stderr
            return " ".join((done.stdout + done.stderr).split())

        subprocess.run([*lab, "up", "--sites", "1,1,1"], check=True, capture_output=True)
        try:
            network = client_network(lab)
            assert "10.77.1.0/24 + 10.77.2.0/24" in cluster("validate", "/nodes:NODE1,NODE2")
            cluster("ROUTED", "/create", "/nodes:NODE1,NODE2", "/profile:loopback")
            cluster("ROUTED", "/addnodes", "/nodes:NODE3")
            assert cluster("ROUTED", "node").count(" Up") == 3
        finally:
            subprocess.run([*lab, "down"], check=True, capture_output=True)


def client_network(lab):
    """Return the path of the client's network namespace."""
    name = subprocess.check_output([*lab, "on", "client", "readlink /proc/self/ns/net"], text=True).strip()
    listing = subprocess.check_output(["lsns", "--noheadings", "--output=PID", name.strip("net:[]")], text=True)
    return f"/proc/{listing.split()[0]}/ns/net"
