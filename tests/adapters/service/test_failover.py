"""Failover of a server between three real nodes on loopback addresses. It needs no privileges."""

from __future__ import annotations

import shlex
import socket
import sys
from contextlib import ExitStack

import pytest

from tests.adapters.service.test_daemon import Machine, token_for
from tests.ports import free_port
from tests.waiting import wait_until

pytestmark = pytest.mark.suite("loopback")

SERVER = """
import os, socket, sys
with socket.create_server(("127.0.0.1", int(sys.argv[1]))) as listener:
    while True:
        with listener.accept()[0] as connection:
            connection.sendall(os.environ["CLUSSVC_NODE"].encode())
"""


@pytest.fixture
def nodes(tmp_path):
    port = free_port()
    machines = [Machine(tmp_path, number, port) for number in (1, 2, 3)]
    first = machines[0]
    with ExitStack() as stack:
        for machine in machines:
            setup = machine.create() if machine is first else machine.join(token_for(first, machine.name))
            assert setup.returncode == 0, setup.stderr
            stack.callback(machine.end)
            machine.start()
            machine.wait_up()
        wait_until(lambda: all(len(node.ask("/quorum")["voters"]) == 3 for node in machines), "all nodes have a vote")
        yield machines


def command(node, *words):
    result = node.cluster(*words)
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


def serving_node(port):
    """Return the node that answers a client, or None."""
    try:
        with socket.create_connection(("127.0.0.1", port), timeout=10) as connection:
            return connection.recv(64).decode()
    except OSError:
        return None


def test_another_node_serves_the_clients_of_a_killed_owner_which_then_rejoins(nodes, tmp_path):
    first, second, _ = nodes
    port = free_port()
    (tmp_path / "server.py").write_text(SERVER)
    program = shlex.join((sys.executable, str(tmp_path / "server.py"), str(port)))
    command(first, "group", "WEB", "/create")
    command(first, "group", "WEB", "/setowners:NODE1,NODE2,NODE3")
    command(
        first, "res", "Server", "/create", "/group:WEB", "/type:Generic Application", "/priv", f"CommandLine={program}"
    )
    command(first, "group", "WEB", "/online:NODE1", "/wait:60")
    wait_until(lambda: serving_node(port) == "NODE1", "the owner serves")

    first.kill()
    wait_until(lambda: serving_node(port) in ("NODE2", "NODE3"), "another node serves")

    command(second, "group", "AFTER", "/create")
    assert second.ask("node", "NODE1")[0]["state"] == "Down"
    assert second.ask("group", "WEB")[0]["node"] == serving_node(port)

    first.start()
    first.wait_up("NODE1", "NODE2", "NODE3")

    assert first.ask("group", "AFTER")
    assert first.ask("group", "WEB")[0]["node"] == serving_node(port) != "NODE1"
