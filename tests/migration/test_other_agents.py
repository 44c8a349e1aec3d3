"""Further real agents that use node attributes or notifications: ping, redis and mariadb."""

from __future__ import annotations

import pytest

from cluster_cli.lab.lab import VIP
from tests.cluster.resources import test_promoted_agents as promoted
from tests.migration.agent_lab import agent_cluster, attribute, needs_agent, shell
from tests.waiting import wait_until


@pytest.fixture
def cluster():
    with agent_cluster() as cluster:
        yield cluster


@needs_agent("ping", "pacemaker")
def test_a_group_leaves_the_node_that_cannot_ping(cluster):
    first, *others = cluster.lab.nodes
    cluster.lab.client_ip(f"address add {VIP}/24 dev eth0")
    for line in ("PING /create", "PING /prop GroupType=parallel", "APP /create", "APP /prop NodeConditions=pingd>0"):
        cluster.command("group", *line.split())
    values = "Agent=ocf:pacemaker:ping", f"host_list={VIP}", "attempts=1", "dampen=1s"
    cluster.command("res", "Gateway", "/create", "/group:PING", "/type:OCF Agent", "/priv", *values)
    cluster.command("res", "Service", "/create", "/group:APP", "/type:OCF Agent", "/priv", "Agent=Dummy")
    cluster.command("group", "PING", "/online", "/wait:60")
    cluster.command("group", "APP", f"/online:{first.name}", "/wait:60")

    shell(first, f"ip neighbour replace {VIP} lladdr 02:00:00:00:ff:ff dev eth0")

    elsewhere = [(node.name, "Online") for node in others]
    wait_until(lambda: ((seen := cluster.group("APP", on=first)).node, seen.state) in elsewhere, "the group has moved")
    assert ["0", "1", "1"] == [attribute(cluster, node, "pingd") for node in cluster.lab.nodes]
    cluster.command("group", "PING", "/offline", "/wait:60")
    assert [] == cluster.query("node", "/attributes", on=first)


@pytest.mark.parametrize(
    "kind",
    [
        pytest.param(promoted.Redis, marks=promoted.needs("redis-server")),
        pytest.param(promoted.MariaDB, marks=promoted.needs("mariadbd", "bc")),
    ],
)
def test_replication_with_the_notifications_that_an_import_enables(cluster, kind):
    service = kind()
    service.values += ("MetaAttributes=promotable=true,notify=true",)
    promoted.test_exactly_one_primary_through_a_move_and_a_crash(cluster, service)
