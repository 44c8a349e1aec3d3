"""The agent galera with real MariaDB Galera on three nodes."""

from __future__ import annotations

import pytest

from tests.migration.agent_lab import agent_cluster, attribute, needs_agent, restart, shell
from tests.waiting import wait_until

pytestmark = needs_agent("galera")

HOME = "/srv/galera"


def sql(node, query):
    return node.run("mariadb", "-Ne", query)


def prepare(node):
    settings = f"""[mysqld]
binlog_format=ROW
innodb_autoinc_lock_mode=2
innodb_log_file_size=8M
skip_name_resolve
wsrep_on=ON
wsrep_provider=/usr/lib/galera/libgalera_smm.so
wsrep_provider_options=gcache.size=8M
wsrep_cluster_address=gcomm://NODE1,NODE2,NODE3
wsrep_node_address={node.address}"""
    shell(node, f"mkdir {HOME}; echo '{settings}' >{HOME}/my.cnf")
    shell(node, f"mariadb-install-db --no-defaults --datadir={HOME}/data --skip-test-db --force --user=mysql")
    shell(node, f"chown -R mysql {HOME}")


@pytest.fixture
def cluster():
    with agent_cluster() as cluster:
        nodes = cluster.lab.nodes
        for node in nodes:
            prepare(node)
        cluster.command("group", "GALERA", "/create")
        cluster.command("group", "GALERA", "/prop", "GroupType=parallel")
        cluster.command(
            *("res", "db", "/create", "/group:GALERA", "/type:OCF Agent", "/priv", "Agent=galera"),
            f"wsrep_cluster_address=gcomm://{','.join(node.address for node in nodes)}",
            f"cluster_host_map={';'.join(f'{node.name}:{node.address}' for node in nodes)}",
            *(f"config={HOME}/my.cnf", f"datadir={HOME}/data", f"log={HOME}/log"),
            *("socket=/run/mysqld/mysqld.sock", "pid=/run/mysqld/mysqld.pid"),
        )
        yield cluster
        print(*(node.run("tail", "-15", f"{HOME}/log").stdout for node in nodes if node.up), sep="\n")


def write(number, *nodes):
    """Wait until exactly these nodes form one cluster, add the next number, and find all numbers on each."""
    status = "show status where variable_name in ('wsrep_cluster_size', 'wsrep_local_state_comment')"

    def synced():
        return all({str(len(nodes)), "Synced"} <= {*sql(node, status).stdout.split()} for node in nodes)

    wait_until(synced, f"{len(nodes)} nodes are in sync", limit_s=180)
    assert not sql(nodes[0], f"insert into shop.numbers values ({number})").stderr
    for node in nodes:
        found = sql(node, "set wsrep_sync_wait = 1; select n from shop.numbers").stdout.split()
        assert [str(each + 1) for each in range(number)] == found


def test_bootstrap_node_loss_rejoin_and_power_failure(cluster):
    first, second, third = nodes = cluster.lab.nodes
    cluster.command("group", "GALERA", "/online", "/wait:180")
    sql(first, "create database shop; create table shop.numbers (n int primary key)")
    write(1, *nodes)

    first.crash()
    write(2, second, third)
    restart(cluster, first)
    write(3, *nodes)

    second.mute()
    wait_until(lambda: "mariadbd" not in second.run("ps", "-e").stdout, "the node without quorum has stopped")
    write(4, first, third)
    second.heal()
    write(5, *nodes)

    # In a tie the agent bootstraps from the last node, so that one must be behind.
    third.crash()
    write(6, first, second)
    first.crash()
    second.crash()
    restart(cluster, second, third)
    wait_until(lambda: "waiting for its instances" in third.cluster("status").stdout, "they wait", limit_s=120)
    assert int(attribute(cluster, third, "db-last-committed")) < int(attribute(cluster, second, "db-last-committed"))
    restart(cluster, first)
    write(7, *nodes)

    wait_until(lambda: "Online" == cluster.group("GALERA", on=first).state, "all instances are online")
    cluster.command("group", "GALERA", "/offline", "/wait:180")
    cluster.command("group", "GALERA", "/online", "/wait:180")
    write(8, *nodes)

    for node in nodes:
        node.crash()
    restart(cluster, first, second)
    wait_until(lambda: "waiting for its instances" in first.cluster("status").stdout, "they wait", limit_s=120)
    wait_until(lambda: attribute(cluster, second, "db-last-committed"), "the position is known")
    for setting in ("db-bootstrap=true", "master-db=100"):
        cluster.command("node", second.name, f"/setattribute:{setting}", "/transient")
    write(9, first, second)
