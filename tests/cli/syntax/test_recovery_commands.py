"""Confirmations and advice of the quorum repair, the special starts and the replacement of a node."""

from dataclasses import replace

import pytest

from clussvc.admin.server import AdminServer
from cluster_cli.commands import common
from cluster_cli.commands.nodes import node
from tests.cli.fake_access import FakeAccess
from tests.operations.harness import run_command


@pytest.fixture
def access():
    return FakeAccess()


@pytest.fixture
def cluster(access, tmp_path):
    def run(line):
        result = run_command(tmp_path, *line.split())
        return " ".join((result.stdout + result.stderr).split())

    with AdminServer(access, tmp_path / "s"):
        yield run


@pytest.fixture
def launches(monkeypatch):
    seen = []

    def record(arguments, **_):
        seen.append(arguments[1:])
        return ["It waits."]

    monkeypatch.setattr(common, "service_program", record)
    monkeypatch.setattr(node, "_is_local_service", lambda _: True)
    return seen


def start_with_fixquorum(access):
    access.quorum = False
    access.read_only_switch = "fixquorum"


@pytest.mark.parametrize("line", ["/quorum:local", "/quorum:/dev/q /force", "quorum set majority"])
def test_a_repair_needs_a_confirmation(access, cluster, line):
    start_with_fixquorum(access)

    assert "All other nodes must be stopped" in cluster(line)
    cluster("quorum set majority --force --dry-run")
    assert "fixquorum" == access.read_only_switch


def test_the_confirmation_of_a_repair_overwrites_no_data(access, cluster):
    start_with_fixquorum(access)
    access.occupied = {"/dev/data"}

    output = cluster("quorum set disk --path /dev/data --force")

    assert "holds ext4" in output
    assert "fixquorum" == access.read_only_switch, "the disk is examined before quorum is forced"
    assert "All other nodes must be stopped" in cluster("quorum set disk --path /dev/data --erase")
    assert "Quorum was forced" in cluster("quorum set disk --path /dev/data --erase --force --no-wait")
    assert "/dev/data" == access.config().quorum.device


def test_the_status_names_the_switch_or_the_lost_disk(access, cluster, monkeypatch):
    start_with_fixquorum(access)
    status = cluster("status")
    assert "started with fixquorum" in status and "cluster quorum set" in status and "firewall" not in status

    view = replace(access.view(), read_only_switch="", disk_problem="it does not exist")
    monkeypatch.setattr(access, "view", lambda: view)
    status = cluster("status")
    assert "cluster node start NODE1 --fix-quorum" in status and "Ask another" not in status


def test_a_local_quorum_never_asks_to_evict_the_answering_node(access, cluster, monkeypatch):
    monkeypatch.setattr(access, "node_id", lambda: 2)

    assert "evict NODE1, NODE3 first" in cluster("/quorum:local")


@pytest.mark.parametrize(
    ("line", "confirmation", "switch"),
    [
        ("node /start /fo:NODE1,NODE2", "/yes", "--forcequorum=NODE1,NODE2"),
        ("node start NODE1 --force-quorum NODE1", "--force", "--forcequorum=NODE1"),
        ("node NODE1 /start /rq", "/yes", "--resetquorumlog"),
    ],
)
def test_a_risky_start_needs_a_confirmation_and_spares_a_member(access, cluster, launches, line, confirmation, switch):
    assert "has quorum" in cluster(f"{line} {confirmation}")
    access.quorum = False
    assert f"add {confirmation}" in cluster(line)
    assert [] == launches

    cluster(f"{line} {confirmation}")

    assert [[f"--switch={switch}"]] == launches


@pytest.mark.parametrize("nodes", ["NODE2", "NODE1,NODE9", ","])
def test_a_wrong_list_does_not_stop_the_service(access, cluster, launches, nodes):
    access.quorum = False

    assert "Error" in cluster(f"node start NODE1 --force-quorum {nodes} --force")
    assert [] == launches


def test_adding_a_dead_node_leads_to_its_replacement(access, cluster):
    assert "clj1" not in cluster("node replace NODE3")
    access.kill("NODE3")
    assert "cluster node replace NODE3" in cluster("node add NODE3")
    assert "clj1" not in cluster("node replace NODE3 --dry-run")
    assert not access.config().evicted

    assert "cluster /join:clj1-NODE3" in cluster("node NODE3 /replace")
    assert "NODE3 is being replaced" in cluster("status")


def test_a_change_of_quorum_waits_until_it_is_in_effect(cluster):
    """The fake nodes never confirm a quorum disk."""
    assert "may still use the previous quorum" in cluster("/quorum:/dev/q /wait:1")
