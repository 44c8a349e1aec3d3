"""Two networks: tolerating the loss of one, moving groups off a node without a client network, roles, and their
display.
"""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from cluster_cli.lab.cluster import WORKER
from cluster_cli.lab.lab import CLIENT_ADDRESS, Lab, Node, WaitTimeout, eventually
from tests.cluster.consistent import ConsistentCluster
from tests.cluster.timing import LONG_LEASE
from tests.lab.cluster import Cluster

PUBLIC, HEART = "Public", "Heart"


@pytest.fixture(scope="module")
def formed(directory: Path) -> Iterator[Cluster]:
    """Three nodes on two networks. The web group is on NODE1, with its address on the first network."""
    with Lab(directory=directory, networks=2) as lab:
        cluster = ConsistentCluster(lab)
        cluster.form(LONG_LEASE)
        cluster.create_web_group(failback=False)
        cluster.command("net", "Cluster Network 1", f"/ren:{PUBLIC}")
        cluster.command("net", "Cluster Network 2", f"/ren:{HEART}")
        yield cluster


@pytest.fixture
def cluster(cluster: Cluster) -> Cluster:
    """The cluster with both networks in both roles and up on every node."""
    for name in (PUBLIC, HEART):
        cluster.command("net", name, "/prop", "Role=3")
    everything_works(cluster)
    return cluster


def states(cluster: Cluster, network: str, *, on: Node) -> tuple[str, ...]:
    """Return the state of a network, followed by the state of its interface on each node, as seen from ``on``."""
    shown = cluster.query("net", network, on=on) or [{"state": "no answer"}]
    lines = cluster.query("netint", f"/network:{network}", on=on) or ()
    return (shown[0]["state"], *(line["state"] for line in lines))


def wait_states(cluster: Cluster, network: str, *expected: str, on: Node | None = None) -> None:
    seen: list[tuple[str, ...]] = [()]

    def fits() -> bool:
        seen[0] = states(cluster, network, on=on or cluster.lab[2])
        return seen[0] == expected

    try:
        eventually(fits, f"{network} is {expected}")
    except WaitTimeout as error:
        raise WaitTimeout(f"{error}; it is {seen[0]}") from None


def everything_works(cluster: Cluster) -> None:
    for node in cluster.lab.nodes:
        for name in (PUBLIC, HEART):
            wait_states(cluster, name, "Up", "Up", "Up", "Up", on=node)


def events(cluster: Cluster) -> str:
    return cluster.command("events", "/limit:200", on=cluster.lab[2])


@pytest.mark.parametrize(("network", "way"), [(0, "cut"), (1, "mute")])
def test_nodes_survive_the_loss_of_one_network(cluster: Cluster, network: int, way: str) -> None:
    """No node is declared down, and the group moves only if the client network is lost."""
    first, second, _ = cluster.lab.nodes
    name = (PUBLIC, HEART)[network]
    deaths = events(cluster).count("went down")
    worker = cluster.process(first, WORKER)
    assert worker is not None

    getattr(first, way)(network)
    wait_states(cluster, name, "Up", "Failed", "Up", "Up")
    if network == 0:
        cluster.wait_group(second.name, on=second)
        assert cluster.group_footprint(first) == []
    assert cluster.node_states(second) == {"NODE1": "Up", "NODE2": "Up", "NODE3": "Up"}

    first.heal(network)
    everything_works(cluster)
    if network == 1:
        assert cluster.process(first, WORKER) == worker, "the loss of a network without clients moves nothing"
        cluster.wait_group(first.name, on=second)
    assert events(cluster).count("went down") == deaths


def test_addresses_that_are_flushed_for_a_moment_move_nothing(cluster: Cluster) -> None:
    """The gap is longer than a lease, so heartbeats on that network also stop."""
    first, second, _ = cluster.lab.nodes
    worker, losses = cluster.process(first, WORKER), events(cluster).count("has lost")
    restored = events(cluster).count("has been added again")

    first.run("sh", "-c", f"ip -4 address flush dev eth0; sleep 0.8; ip address add {first.address}/24 dev eth0")

    eventually(lambda: events(cluster).count("has been added again") > restored, "the group's address is back")
    everything_works(cluster)
    assert events(cluster).count("has lost") == losses
    assert worker is not None
    assert cluster.process(first, WORKER) == worker
    cluster.wait_group(first.name, on=second)


def test_a_nonexistent_interface_is_refused_when_set(cluster: Cluster) -> None:
    """An online address needs the interface on its owner, and an offline one on at least one possible owner."""
    first, second, _ = cluster.lab.nodes
    create = ("res", "Spare", "/create", "/group:WEB", "/type:IP Address", "/priv", "SubnetMask=24")
    create += ("Address=10.77.0.231",)
    cluster.lab.node_ip(second, "link add only2 type bridge")
    try:
        assert "NODE3 has no network interface 'eht0'" in second.cluster(*create, "Network=eht0").stderr
        assert "cannot start on some nodes: NODE1 has no" in second.cluster(*create, "Network=only2").stderr
        cluster.command("res", "Spare", "/priv", f"Network={PUBLIC}", on=second)
        cluster.command("res", "Spare", "/online", "/wait", on=second)
        refused = second.cluster("res", "Spare", "/priv", "Network=only2")
        assert refused.returncode
        assert f"{first.name} has no network interface 'only2'" in refused.stderr
        assert "in the subnet of" in second.cluster("res", "Spare", "/priv", "Network=", "Address=10.7.0.231").stderr
    finally:
        second.cluster("res", "Spare", "/offline", "/wait")
        second.cluster("res", "Spare", "/delete")
        cluster.lab.node_ip(second, "link delete only2")


def test_the_event_history_explains_a_network_failover(cluster: Cluster) -> None:
    """A silent loss of the network fails no resource. The group moves anyway, and the reason is recorded."""
    first, second, _ = cluster.lab.nodes
    first.mute(0)
    cluster.wait_group(second.name, on=second)
    reported = events(cluster)
    assert (
        f"NODE1 has lost {PUBLIC} (NODE1 reaches no other node on {PUBLIC}, although the others reach each other)"
        in reported
    )
    assert f"The interface of node NODE1 on network {PUBLIC} failed" in reported
    explained = cluster.command("explain", "WEB", on=second)
    assert f"NODE1 can take it as a last resort: NODE1 has lost {PUBLIC}" in explained

    first.heal(0)
    everything_works(cluster)
    assert f"The interface of node NODE1 on network {PUBLIC} is up." in events(cluster)


def test_a_network_that_is_cut_everywhere_moves_nothing(cluster: Cluster) -> None:
    """If clients can reach no node, a move gains nothing. The other network keeps the nodes connected."""
    first, second, _ = cluster.lab.nodes
    worker = cluster.process(first, WORKER)
    # The owner goes last. If it were the only node without the network for a second, its group would move.
    for node in reversed(cluster.lab.nodes):
        node.mute(0)
    wait_states(cluster, PUBLIC, "Partitioned", "Unreachable", "Unreachable", "Unreachable")
    assert cluster.node_states(second) == {"NODE1": "Up", "NODE2": "Up", "NODE3": "Up"}
    assert cluster.process(first, WORKER) == worker
    for node in cluster.lab.nodes:
        node.heal(0)
    everything_works(cluster)
    cluster.wait_group(first.name, on=second)


def test_network_roles(cluster: Cluster) -> None:
    """A client-only network carries no heartbeats, so none are missed there. The last internal network keeps
    its role.
    """
    first, second, _ = cluster.lab.nodes
    cluster.command("net", PUBLIC, "/prop", "Role=2")
    cluster.wait_caught_up()
    assert first.cluster("net", HEART, "/prop", "Role=0").returncode != 0
    assert cluster.query("cluster", "/listnetpri", on=first) == [HEART]
    worker = cluster.process(first, WORKER)
    first.mute(0)
    before = cluster.query("net", PUBLIC, on=second)
    cluster.command("net", HEART, "/prop", "Description=seen by all")
    assert cluster.query("net", PUBLIC, on=second) == before
    assert cluster.process(first, WORKER) == worker
    first.heal(0)


def test_ping_targets(cluster: Cluster) -> None:
    """A network counts as lost when its router stops responding, even with the link up and no heartbeats on it."""
    first, second, _ = cluster.lab.nodes
    cluster.command("net", PUBLIC, "/prop", "Role=2")
    cluster.command("net", PUBLIC, "/priv", f"PingTargets={CLIENT_ADDRESS}")
    wait_states(cluster, PUBLIC, "Up", "Up", "Up", "Up")
    first.mute(0)
    wait_states(cluster, PUBLIC, "Up", "Failed", "Up", "Up")
    cluster.wait_group(second.name, on=second)
    assert f"no ping target replies ({CLIENT_ADDRESS})" in events(cluster)
    first.heal(0)
    wait_states(cluster, PUBLIC, "Up", "Up", "Up", "Up")
    cluster.command("net", PUBLIC, "/priv:PingTargets", "/usedefault")


def test_a_failed_interface_is_displayed(cluster: Cluster) -> None:
    """The command output shows the failed interface, its cause and the network's properties."""
    first, second, _ = cluster.lab.nodes
    first.cut(1)
    wait_states(cluster, HEART, "Up", "Failed", "Up", "Up")
    completed = second.cluster("netint", "/network:Heart")
    shown = completed.stdout + completed.stderr
    assert [line.split()[-1] for line in shown.splitlines() if line.startswith("NODE")] == ["Failed", "Up", "Up"]
    assert "Heart - NODE1 has failed: the link eth1 is down or has no carrier." in shown
    properties = cluster.query("net", HEART, "/prop", on=second)
    values = {line["name"]: line["value"] for line in properties}
    assert (values["Address"], values["AddressMask"], values["Role"]) == ("10.78.0.0", "255.255.255.0", 3)
    first.heal(1)
    everything_works(cluster)
