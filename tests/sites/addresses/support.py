"""The group WEB with a gated web server, and its clients."""

import contextlib
import subprocess
from pathlib import Path

import pytest

from cluster_cli.lab.cluster import CommandFailed
from cluster_cli.lab.lab import eventually

SERVER = "WEB Server"


def add_server(cluster, *addresses):
    """Add the server to the group, with these address resources as its dependencies."""
    script, gate = Path(__file__).with_name("gated_server.py"), cluster.lab.directory / "gate"
    create = ("res", SERVER, "/create", "/group:WEB", "/type:Generic Script")
    cluster.command(*create, "/priv", f"ScriptFilepath={script}", f"Gate={gate}")
    for each in addresses:
        cluster.command("res", SERVER, f"/adddep:{each}")


@contextlib.contextmanager
def closed_gate(cluster):
    """Keep the server from finishing a start or a stop."""
    gate = cluster.lab.directory / "gate"
    gate.touch()
    try:
        yield
    finally:
        gate.unlink()


def begin(cluster, *words):
    """Run a command that the gate keeps from completing."""
    with pytest.raises(CommandFailed, match="The operation continues"):
        cluster.command(*words, "/wait:0")


def wait_server(cluster, state):
    eventually(lambda: cluster.resource_states(cluster.lab[1]).get(SERVER) == state, f"the server is {state}")


def fetch(lab, address, port=80):
    """Return the page that the client gets, or an empty string."""
    url = f"http://[{address}]:{port}/" if ":" in address else f"http://{address}:{port}/"
    words = lab.enter_client("curl", "--silent", "--fail", "--noproxy", "*", "--max-time", "1", url)
    return subprocess.run(words, capture_output=True, text=True, check=False).stdout.strip()


def wait_served(lab, node, address, port=80):
    eventually(lambda: fetch(lab, address, port) == node.name, f"{node.name} serves at {address}", timeout_s=60)
