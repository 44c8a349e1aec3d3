"""Hiccups on three real nodes: a group is suspended, and resumes unless another node has taken it over."""

from __future__ import annotations

import shlex
from collections.abc import Iterator
from contextlib import AbstractContextManager
from time import monotonic, sleep

import pytest

from clussvc.model.settings import parse_profile
from cluster_cli.lab import hiccups
from cluster_cli.lab.cluster import GroupState
from cluster_cli.lab.lab import NETWORK, Node, eventually
from tests.cluster.timing import LONG_LEASE
from tests.lab.cluster import Cluster
from tests.lab.session_client import SERVER, SessionClient

pytestmark = [pytest.mark.suite("services"), pytest.mark.safety]

GROUP = "SESSIONS"
ADDRESS = f"{NETWORK}.210"
PORT = 8080
COMMAND = (*SERVER, str(PORT))
STALL_S = 1.5 * parse_profile(LONG_LEASE).down_after_ms() / 1000


@pytest.fixture
def client(cluster: Cluster) -> Iterator[SessionClient]:
    """A client of a group on NODE2 that has an address and a Generic Application."""
    cluster.command("group", GROUP, "/create")
    for name, kind, *private in (
        ("SESSIONS IP", "IP Address", f"Address={ADDRESS}", "SubnetMask=24"),
        ("SESSIONS App", "Generic Application", f"CommandLine={shlex.join(COMMAND)}"),
    ):
        cluster.command("res", name, "/create", f"/group:{GROUP}", f"/type:{kind}", "/priv", *private)
    cluster.command("res", "SESSIONS App", "/adddep:SESSIONS IP")
    cluster.command("group", GROUP, "/online:NODE2", "/wait:60")
    eventually(lambda: cluster.lab[2].run("ss", "-Hltn", f"sport = {PORT}").stdout, "the server listens")
    with SessionClient(cluster.lab, [ADDRESS], port=PORT, rate_hz=10) as made:
        yield made
    cluster.reset()
    cluster.command("group", GROUP, "/offline", "/wait:60")
    for name in ("SESSIONS App", "SESSIONS IP"):
        cluster.command("res", name, "/delete")
    cluster.delete_group(GROUP)


def count(cluster: Cluster, event: str) -> int:
    """Return how many events of this name the history has for the group."""
    history = cluster.query("events", f"/kind:{event}", on=cluster.lab[1])
    return sum(each["object"] == GROUP for each in history["events"])


def runs_on(node: Node) -> bool:
    return ADDRESS in node.addresses() or any(one.argv == COMMAND for one in node.processes())


def test_a_group_resumes_unless_it_has_run_elsewhere(cluster: Cluster, client: SessionClient) -> None:
    """The same process answers on the same connections after each hiccup. After a failover it is discarded."""
    lab, owner = cluster.lab, cluster.lab[2]
    server = client.wait_open(since_s=0)[0].server
    cluster.command("group", GROUP, "/prop", "FailoverDelay=50")

    def ride_through(fault: AbstractContextManager[None]) -> None:
        resumes = count(cluster, "group.resumed")
        with fault:
            sleep(STALL_S)
        eventually(lambda: count(cluster, "group.resumed") > resumes, "the history records the resume")
        assert [server, server] == [each.server for each in client.wait_open(since_s=monotonic())]
        cluster.wait_all_up()

    ride_through(hiccups.stalled_network(lab))
    explanation = cluster.command("explain", GROUP, "/last")
    assert "was suspended on NODE2 for" in explanation
    assert "was not restarted" in explanation
    ride_through(hiccups.paused(lab, lab.nodes))
    ride_through(hiccups.paused(lab, [owner]))

    cluster.command("group", GROUP, "/prop", "FailoverDelay=0")
    owner.mute()
    successors = [GroupState(node=name, state="Online") for name in ("NODE1", "NODE3")]
    eventually(lambda: cluster.group(GROUP, on=lab[1]) in successors, "the group has failed over")
    assert cluster.group(GROUP, on=owner) == GroupState(node=owner.name, state="Suspended")
    assert [each["state"] for each in cluster.query("res", "SESSIONS App", on=owner)] == ["Suspended"]
    assert "it has been suspended for" in cluster.command("explain", GROUP, on=owner)
    owner.heal()

    eventually(lambda: not runs_on(owner), "the suspended group is discarded")
    eventually(lambda: count(cluster, "group.terminated"), "the history records the end of the suspension")
    assert not client.wait_served(since_s=monotonic()).server.startswith(owner.name)


def test_a_slow_program_rides_through_a_pause_without_any_setting(cluster: Cluster, client: SessionClient) -> None:
    assert "SESSIONS App was started without a readiness check" in cluster.command("explain", GROUP)
    program = f"CommandLine=/bin/sh -c 'sleep 9; exec {shlex.join(COMMAND)}'"
    check = f"ReadinessCheck=/bin/sh -c 'ss -Hltn sport = {PORT} | grep -q .'"
    cluster.command("res", "SESSIONS App", "/offline", "/wait:60")
    cluster.command("res", "SESSIONS App", "/priv", program, check)
    cluster.command("res", "SESSIONS App", "/online", "/wait:60")
    assert "would be down for about" in cluster.command("explain", GROUP)
    resumes = count(cluster, "group.resumed")

    with hiccups.paused(cluster.lab, [cluster.lab[2]]):
        cluster.wait_nodes({"NODE1": "Up", "NODE2": "Down", "NODE3": "Up"}, on=cluster.lab[1])

    eventually(lambda: count(cluster, "group.resumed") > resumes, "the history records the resume")
