"""The template ``farm``, and what the cluster reports about a farm that can have only one host."""

import json

import pytest

from clussvc.state.farm_state import farms
from tests.cli.configuration.linux_style import linux_style
from tests.cli.configuration.test_restore import cluster

__all__ = ["cluster"]

CREATE = "group create SHOP --template farm program=/bin/serve user=web address=10.0.0.200/24 port=8000"
DOCUMENT = """
groups:
  SHOP:
    Template: {farm: {program: /bin/serve, user: web, address: 10.0.0.200/24, port: 8000, hosts: [NODE3, node1]}}
    Databases: {shop: SHOPDB}
  SHOPDB:
    Template: {postgresql-ha: {address: 10.0.0.211/24}}
"""
BY_HAND = (
    "resource create LB --group WEB --type 'Network Load Balancing' ClusterIPAddress=10.0.0.200 "
    "'HostParameters=NODE1 priority=1,NODE2 priority=2,NODE3 priority=3'"
)
ONE_HOST = "can only ever have one host"


def hosts(cluster):
    (farm,) = farms(cluster.access.config())
    return farm.serving()


def problem_codes(cluster):
    return [problem["code"] for problem in json.loads(linux_style(cluster, "status --output json"))["problems"]]


def test_one_command_creates_a_farm_on_all_nodes(cluster):
    assert ONE_HOST not in linux_style(cluster, CREATE)
    linux_style(cluster, "group start SHOP")

    balancer, program = cluster.resource("SHOP"), cluster.resource("SHOP Program")
    assert ["NODE1", "NODE2", "NODE3"] == hosts(cluster)
    assert "tcp://127.0.0.1:8000" == program.private["ReadinessCheck"]
    assert (program.id,) == tuple(balancer.depends_on)
    assert {1, 2, 3} == set(balancer.possible_owners), "a node that joins later is not a host"
    assert "nlb-single-host" not in problem_codes(cluster)


def test_a_file_creates_a_farm_with_a_database(cluster):
    file = cluster.file(DOCUMENT)
    linux_style(cluster, f"config apply {file}")

    assert ("NODE3 priority=1", "NODE1 priority=2") == cluster.resource("SHOP").private["HostParameters"]
    assert 2 == len(cluster.access.config().instances_of(cluster.group("SHOP").id))
    assert cluster.resource("SHOP Database shop").id in cluster.resource("SHOP Program").depends_on
    before = cluster.access.config()
    assert "keeps its" not in linux_style(cluster, f"config apply {file}")
    assert before.resources == cluster.access.config().resources


@pytest.mark.parametrize(
    ("value", "problem"),
    [
        ("hosts=NODE1,NODE9", "there is no node 'NODE9'"),
        ("affinity=sticky", "give one of none, single, network"),
        ("port=http", "is not a number"),
        ("address=10.0.0.200/24,10.0.0.201/24", "only one address"),
    ],
)
def test_a_wrong_value_creates_nothing(cluster, value, problem):
    others = [word for word in CREATE.split() if not word.startswith(value.partition("=")[0] + "=")]

    assert problem in linux_style(cluster, " ".join([*others, value]), status=2)
    assert cluster.group("SHOP") is None


def test_a_farm_in_a_failover_group_says_that_it_has_one_host(cluster):
    assert f"LB {ONE_HOST}, because its group WEB is not parallel" in linux_style(cluster, BY_HAND)
    linux_style(cluster, "group start WEB")

    assert "nlb-single-host" in problem_codes(cluster)
    assert ONE_HOST in linux_style(cluster, "nlb status LB")

    for line in ("group stop WEB", "group set WEB GroupType=parallel", "group start WEB"):
        linux_style(cluster, line)
    assert "nlb-single-host" not in problem_codes(cluster)


@pytest.mark.parametrize(
    "lines",
    [
        ["group set SHOP MaxInstances=1"],
        [f"resource remove-owner 'SHOP Program' {node} --force" for node in ("NODE2", "NODE3")],
    ],
)
def test_a_farm_that_is_limited_later_is_degraded(cluster, lines):
    for line in (CREATE, *lines, "group start SHOP"):
        linux_style(cluster, line)

    assert "nlb-single-host" in problem_codes(cluster)


def test_a_farm_that_lists_one_host_says_so_but_is_healthy(cluster):
    assert ONE_HOST in linux_style(cluster, f"{CREATE} hosts=NODE2")
    linux_style(cluster, "group start SHOP")

    assert "nlb-single-host" not in problem_codes(cluster)
    assert "cluster nlb add-host SHOP NODE1" in linux_style(cluster, "nlb status SHOP")


def test_events_name_an_instance_by_its_node(cluster):
    for line in (f"{CREATE} hosts=NODE1,NODE3", "group start SHOP"):
        linux_style(cluster, line)
    for verb in ("fail", "stop", "start"):
        linux_style(cluster, f"resource {verb} 'SHOP Program' --node NODE3 --force")

    events = linux_style(cluster, "events list")
    assert (3, 0) == (events.count("SHOP Program on NODE3 was requested"), events.count("#2"))
