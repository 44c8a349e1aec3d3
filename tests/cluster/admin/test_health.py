"""Health on real nodes, in one incident: a web server whose port is taken, a stopped node, and a lost quorum."""

import subprocess
import sys

import pytest

from cluster_cli.lab.cluster import GROUP, run_cli
from cluster_cli.lab.lab import eventually

pytestmark = pytest.mark.suite("services")

SQUATTER = "import socket, sys; s = socket.create_server(('', 80)); print(flush=True); sys.stdin.read()"


def test_status_names_the_cause_and_knows_what_it_cannot_know(cluster):
    first, second, third = cluster.lab.nodes
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen(second.enter(sys.executable, "-c", SQUATTER), **pipes) as squatter:
        squatter.stdout.readline()
        assert "port 80 is taken by python" in cluster.command("explain", GROUP, "/node:NODE2")
        # Pause both before the move, or the group could fail over to one of them.
        for name in ("NODE1", "NODE3"):
            cluster.command("node", name, "/pause")
        run_cli(first.socket, ("group", GROUP, "/moveto:NODE2", "/wait:0"))
        eventually(
            lambda: "failed to start 4 times on NODE2" in cluster.command("explain", GROUP, on=third), "it fails"
        )
        assert "Cause: port 80 is taken by python" in run_cli(third.socket, ("/health",)).stdout
        assert "NODE2 passed all checks" not in run_cli(first.socket, ("validate", GROUP)).stdout
    cluster.command("group", GROUP, "/online", "/wait:60")
    for name in ("NODE1", "NODE3"):
        cluster.command("node", name, "/resume")

    cluster.command("node", "NODE3", "/stop", "/wait:60")
    reported = cluster.command("explain")
    assert "its service was stopped cleanly" in reported and "unreachable" not in reported, reported

    owner = cluster.owner(on=first)
    owner.mute()
    eventually(lambda: cluster.group(on=owner).state in ("Offline", "Suspended"), "the owner reports that it stopped")
    assert "Tolerates one node failure: no" in cluster.command("monitor", on=owner)
