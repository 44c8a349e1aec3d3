"""Quickstart commands, verbatim and with the default path of every file.

Each machine gets a private ``/etc`` and ``/var/lib``, so the host's are not touched.
"""

from __future__ import annotations

import re
import subprocess
import sys
from pathlib import Path

import pytest

from cluster_cli.lab.lab import Lab, Node, environment, eventually

pytestmark = pytest.mark.namespaces


def program(node: Node, *words: str) -> str:
    """Run ``cluster`` on a machine with the default socket, and return its output."""
    completed = node.run(sys.executable, "-m", "cluster_cli.main", *words)
    assert completed.returncode == 0, completed.stdout + completed.stderr
    return completed.stdout


def start(node: Node, log: Path) -> None:
    """Start ``clussvc run`` without options."""
    with log.open("ab") as log:
        node._services.append(
            subprocess.Popen(
                node.enter(sys.executable, "-m", "clussvc.service.main", "run"),
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                cwd="/",
                env=environment(),
                # As in the lab. Otherwise both services share the processor time that the kernel gives one monitor.
                start_new_session=True,
            )
        )


def up(node: Node, *names: str) -> bool:
    """Return whether ``cluster node`` succeeds on the node and lists these nodes as Up."""
    completed = node.run(sys.executable, "-m", "cluster_cli.main", "node")
    return completed.returncode == 0 and all(
        re.search(rf"^{name} +\d+ Up$", completed.stdout, re.MULTILINE) for name in names
    )


def test_creating_and_joining_with_the_cluster_command(directory: Path) -> None:
    """Create, start, add and join give two nodes that are up, and a second create is refused.

    Without a shared disk a new cluster has a local quorum, which must be changed before a node can join.
    """
    with Lab(directory=directory, nodes=2) as lab:
        for node in lab.nodes:
            completed = node.run("sh", "-c", "mount -t tmpfs tmpfs /etc && mount -t tmpfs tmpfs /var/lib")
            assert completed.returncode == 0, completed.stderr
        one, two = lab.nodes
        program(one, "QUICK", "/create", f"/ipaddr:{one.address}", "/node:NODE1")
        start(one, directory / "one")
        eventually(lambda: up(one, "NODE1"), "NODE1 is up", timeout_s=60)
        token = re.search(r"clj1-\S+", program(one, "/addnodes:NODE2"))
        assert token is not None
        args = (f"/join:{token.group()}", "/node:NODE2", f"/ipaddr:{two.address}")
        refused = two.run(sys.executable, "-m", "cluster_cli.main", *args)
        assert refused.returncode != 0
        assert "Change the quorum first" in refused.stdout + refused.stderr
        assert "Local Quorum" in program(one, "/quorum")
        assert "Majority Node Set" in program(one, "/quorum:majority")
        program(two, f"/join:{token.group()}", "/node:NODE2", f"/ipaddr:{two.address}")
        start(two, directory / "two")
        try:
            eventually(lambda: up(one, "NODE1", "NODE2") and up(two, "NODE1", "NODE2"), "both are up", timeout_s=60)
        finally:
            print((directory / "one").read_text(), (directory / "two").read_text())
        again = one.run(sys.executable, "-m", "cluster_cli.main", "OTHER", "/create", f"/ipaddr:{one.address}")

        assert again.returncode != 0
        assert "QUICK" in again.stdout + again.stderr
