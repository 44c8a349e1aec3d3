"""A cloned machine boots beside the node that it was copied from."""

import shutil
import sys
from contextlib import contextmanager
from pathlib import Path

import pytest

from cluster_cli.lab.cluster import WORKER
from cluster_cli.lab.lab import Node, eventually
from tests.cluster.conftest import short_directory, three_nodes
from tests.suggested import copied, shell_words


@pytest.fixture
def formed(tmp_directory):
    with three_nodes(tmp_directory) as cluster:
        yield cluster


@pytest.fixture
def tmp_directory():
    with short_directory() as name:
        yield Path(name)


@contextmanager
def cloned(lab, original, *, same_address):
    clone = Node(lab, 4)
    if same_address:
        clone.address, clone.network_addresses = original.address, original.network_addresses
    shutil.copytree(original.data, clone.data, ignore=shutil.ignore_patterns("run"))
    text = original.config.read_text().replace(str(original.directory), str(clone.directory))
    clone.config.write_text(text.replace(original.address, clone.address))
    clone.boot()
    try:
        yield clone
    finally:
        clone.crash()


@pytest.mark.parametrize("case", ["same address", "connected later", "other segment"])
@pytest.mark.covers("node-cloned")
def test_the_original_stays_and_the_clone_is_reported(cluster, case):
    lab, original = cluster.lab, cluster.lab[1]
    worker = cluster.process(original, WORKER)
    with cloned(lab, original, same_address=case != "other segment") as clone:
        if case == "connected later":
            clone.cut()
        if case == "other segment":
            chain = "add chain netdev lab out { type filter hook egress device eth0 priority 0; }"
            rules = f"add table netdev lab; {chain}; add rule netdev lab out ether type 0x88b5 drop"
            clone.run("nft", rules).check_returncode()
        clone.start_service()
        if case == "connected later":
            eventually(clone.socket.exists, "the clone's service runs")
            clone.heal()
        eventually(
            lambda: all("NODE1 has a clone" in node.cluster("status").stdout for node in lab.nodes[1:]), "it is shown"
        )
        shown = lab[2].cluster("status").stdout
        if case == "other segment":
            eventually(lambda: "another machine is running" in clone.log.read_text(), "its address is refused")
        else:
            clone.wait_service_exit()
            assert "02:77:00:00:00:01" == (clone.data / "clone").read_text()
        cluster.command("group", "WEB", "/prop", "Description=changed", on=original)
        assert (worker, None) == (cluster.process(original, WORKER), cluster.process(clone, WORKER))
        eventually(lambda: "second machine" in cluster.command("events", on=lab[2]), "the history has an event")

        if case == "connected later":
            line = copied(shown, "cluster node force-cleanup")
            variables = f"CLUSSVC_CONFIG={clone.config}", f"CLUSSVC_SOCKET={clone.socket}"
            cleanup = clone.run("env", *variables, sys.executable, "-m", "cluster_cli.main", *shell_words(line)[1:])
            assert cleanup.returncode == 0, cleanup.stderr
            assert "must not be evicted" in cleanup.stdout + cleanup.stderr
        if case == "same address":
            original.crash()
            clone.start_service()
            clone.wait_service_exit()
            assert "is a clone of NODE1" in clone.tail()
            (clone.data / "clone").unlink()
            clone.start_service()
            eventually(lambda: cluster.is_active_member(clone), "the clone replaces the original on purpose")
