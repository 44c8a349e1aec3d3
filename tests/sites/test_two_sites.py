"""Two sites of two nodes with a round trip of 50 ms, and the witness daemon at a third site.

The workers of all machines append to one file, so two owners at any moment would show there.
"""

import sys
from contextlib import closing

import pytest

from cluster_cli.lab.cluster import GROUP, WORKER
from cluster_cli.lab.lab import eventually
from cluster_cli.lab.routed import RoutedLab
from tests.lab.cluster import Cluster
from tests.lab.witness_daemon import WitnessDaemon

NORTH, SOUTH = 1, 2
TIMEOUT_S = 120


@pytest.fixture(scope="module")
def cluster(directory):
    with (
        RoutedLab(directory=directory, sites=(2, 2), round_trip_ms=50) as lab,
        closing(WitnessDaemon(lab, "10.77.0.92")) as daemon,
    ):
        made = Cluster(lab)
        made.form("vm")
        made.command("/quorum", *daemon.options("sites"))
        for node in lab.nodes:
            made.command("node", node.name, "/prop", f"Site={'North' if node in lab.nodes_of(NORTH) else 'South'}")
        made.command("/prop", "PreferredSite=North")
        made.command("group", GROUP, "/create")
        worker = f"CommandLine={sys.executable} {WORKER} {made.worker_file}"
        made.command("res", "Worker", "/create", f"/group:{GROUP}", "/type:Generic Application", "/priv", worker)
        made.command("group", GROUP, "/online", "/wait:60")
        yield made


def wait_votes(cluster, *numbers):
    lab, names = cluster.lab, [f"NODE{number}" for number in numbers]

    def settled():
        views = [cluster.query("/quorum", on=node) for node in lab.nodes]
        return all(view and view["voters"] == names and view["witness_open"] for view in views)

    cluster.wait_all_up(timeout_s=TIMEOUT_S)
    eventually(settled, f"the voters are {names} and the witness is open", timeout_s=TIMEOUT_S)


def serves(cluster, nodes):
    """Wait until one of these nodes owns the group, its worker writes, and the configuration can be changed."""

    def online():
        group = cluster.group(on=nodes[0])
        return group is not None and group.state == "Online" and group.node in [node.name for node in nodes]

    eventually(online, f"{GROUP} is online on {[node.name for node in nodes]}", timeout_s=TIMEOUT_S)
    size = cluster.worker_file.stat().st_size if cluster.worker_file.exists() else 0
    eventually(lambda: cluster.worker_file.exists() and cluster.worker_file.stat().st_size > size, "the worker writes")
    cluster.command("group", GROUP, "/prop", f"Description=changed at {size}", on=nodes[-1])
    cluster.check_worker()


def move(cluster, node):
    cluster.command("group", GROUP, f"/moveto:{node.name}", "/wait:60")
    serves(cluster, [node])


def boot(nodes):
    for node in nodes:
        node.boot()
        node.start_service()


def test_the_sites_are_50_ms_apart_and_the_group_starts_in_the_preferred_one(cluster):
    connect = f"socket.socket().connect_ex(('{cluster.lab[3].address}', 9))"
    program = f"import socket, timeit; print(min(timeit.repeat(lambda: {connect}, number=1)))"

    # The lab's delay varies by a few milliseconds.
    assert float(cluster.lab[1].run(sys.executable, "-c", program).stdout) >= 0.045
    serves(cluster, cluster.lab.nodes_of(NORTH))


@pytest.mark.parametrize(("lost", "left"), [(NORTH, SOUTH), (SOUTH, NORTH)], ids=["North", "South"])
def test_either_site_may_be_lost(cluster, lost, left):
    wait_votes(cluster, 1, 2, 3, 4)
    victims = cluster.lab.nodes_of(lost)
    move(cluster, victims[0])

    for node in victims:
        node.crash()

    serves(cluster, cluster.lab.nodes_of(left))
    boot(victims)


@pytest.mark.parametrize("owner", [1, 3], ids=["owner in North", "owner in South"])
def test_the_preferred_site_serves_while_the_link_is_cut(cluster, owner):
    lab = cluster.lab
    wait_votes(cluster, 1, 2, 3, 4)
    move(cluster, lab[owner])

    lab.cut_link(NORTH, SOUTH)

    cluster.wait_nodes({"NODE1": "Up", "NODE2": "Up", "NODE3": "Down", "NODE4": "Down"}, on=lab[1], timeout_s=TIMEOUT_S)
    serves(cluster, [lab[1]] if owner == 1 else lab.nodes_of(NORTH))
    assert not any(map(cluster.is_active_member, lab.nodes_of(SOUTH)))
    lab.heal_link(NORTH, SOUTH)
    wait_votes(cluster, 1, 2, 3, 4)
    cluster.check_worker()


def test_the_other_site_serves_while_the_preferred_one_is_isolated(cluster):
    lab = cluster.lab
    wait_votes(cluster, 1, 2, 3, 4)
    move(cluster, lab[1])

    lab.cut_link(NORTH)

    serves(cluster, lab.nodes_of(SOUTH))
    lab.heal_link(NORTH)
    wait_votes(cluster, 1, 2, 3, 4)
    cluster.check_worker()


def test_non_voters_run_groups_and_are_needed_for_nothing(cluster):
    """With two non-voting nodes and the witness, three of the four nodes may fail at once."""
    lab = cluster.lab
    wait_votes(cluster, 1, 2, 3, 4)
    for node in lab.nodes_of(NORTH):
        cluster.command("node", node.name, "/prop", "NodeWeight=0")
    wait_votes(cluster, 3, 4)
    move(cluster, lab[1])

    for number in (1, 2, 3):
        lab[number].crash()

    serves(cluster, [lab[4]])
    boot([lab[1], lab[2], lab[3]])
    wait_votes(cluster, 3, 4)
    move(cluster, lab[2])


def test_quorum_is_forced_on_a_non_voting_site_until_the_voters_return(cluster):
    lab, standby = cluster.lab, cluster.lab.nodes_of(NORTH)
    for node in standby:
        cluster.command("node", node.name, "/prop", "NodeWeight=0")
    wait_votes(cluster, 3, 4)
    move(cluster, lab[3])

    for node in lab.nodes_of(SOUTH):
        node.crash()
    eventually(lambda: not any(map(cluster.is_active_member, standby)), "North has no quorum", timeout_s=TIMEOUT_S)
    for node in standby:
        node.stop_service()
    for node in standby:
        node.wait_service_exit()
        node.start_service("/forcequorum:NODE1,NODE2")

    serves(cluster, standby)
    assert cluster.query("/quorum", on=lab[1])["voters"] == ["NODE1", "NODE2"]
    boot(lab.nodes_of(SOUTH))
    wait_votes(cluster, 3, 4)
    serves(cluster, standby)
