"""The agent pgsqlms of PostgreSQL Automatic Failover, with real PostgreSQL on three nodes."""

from __future__ import annotations

import shlex
from pathlib import Path

import pytest

from cluster_cli.lab.lab import VIP
from tests.migration.agent_lab import agent_cluster, attribute, needs_agent, restart, shell
from tests.waiting import wait_until

pytestmark = needs_agent("pgsqlms")

BIN = max(Path("/usr/lib/postgresql").glob("*/bin"), default=None)
DATA = "/srv/paf/data"


def as_postgres(node, script):
    shell(node, f"cd /; runuser -u postgres -- sh -ec {shlex.quote(f'PATH={BIN}:$PATH; {script}')}")


def sql(node, query):
    return node.run(f"{BIN}/psql", "-h", "/srv/paf", "-U", "postgres", "-XAtc", query).stdout.strip()


def configure(node):
    line = f"primary_conninfo = 'host={VIP} application_name={node.name} connect_timeout=2'"
    rules = f"local all all trust\nhost replication all {VIP}/32 reject\nhost replication all samenet trust"
    as_postgres(node, f'cd {DATA}; echo "{line}" >postgresql.auto.conf; echo "{rules}" >pg_hba.conf')


def clone(node, source):
    as_postgres(node, f"rm -rf {DATA}; pg_basebackup -h {source.address} -D {DATA} -c fast -N")
    as_postgres(node, f"touch {DATA}/standby.signal")
    configure(node)


def rebuild(cluster, node, source):
    """Follow the steps of the guide."""
    cluster.command("group", "PGSQL", "/offline", f"/node:{node.name}", "/wait:120")
    as_postgres(node, f"pg_ctl status -D {DATA} | grep 'no server running'")
    clone(node, source)
    cluster.command("group", "PGSQL", f"/online:{node.name}", "/wait:120")


def prepare(first, *others):
    for node in (first, *others):
        shell(node, "install -d -o postgres /srv/paf")
    settings = """listen_addresses = '*'
        unix_socket_directories = '/srv/paf'
        dynamic_shared_memory_type = mmap
        wal_keep_size = 256MB
        wal_sender_timeout = 10s
        wal_receiver_timeout = 5s
        wal_retrieve_retry_interval = 500ms"""
    as_postgres(first, f'initdb -N {DATA}; echo "{settings}" >>{DATA}/postgresql.conf')
    configure(first)
    as_postgres(first, f"pg_ctl start -D {DATA} -l /srv/paf/log")
    sql(first, "create table numbers (n int)")
    for node in others:
        clone(node, first)
    as_postgres(first, f"pg_ctl stop -D {DATA}")


@pytest.fixture
def cluster():
    with agent_cluster() as cluster:
        prepare(*cluster.lab.nodes)
        for line in (
            "group PGSQL /create",
            "group PGSQL /prop GroupType=parallel",
            f"res pgsqld /create /group:PGSQL '/type:OCF Agent' /priv Agent=pgsqlms bindir={BIN} pgdata={DATA}"
            " pghost=/srv/paf PromoteTimeout=30000",
            "group PRIMARY /create",
            "res Primary /create /group:PRIMARY /type:Leadership /priv Of=pgsqld",
            f"res IP /create /group:PRIMARY '/type:IP Address' /priv Address={VIP} SubnetMask=255.255.255.0",
            "res Primary /adddep:IP",
            "group PGSQL /online /wait:90",
            "group PRIMARY /online /wait:90",
        ):
            cluster.command(*shlex.split(line))
        yield cluster


def write(cluster, number, primary, *standbys):
    """Add the next number on the expected primary, and wait until it and the standbys have all numbers."""

    def leads():
        group = cluster.group("PRIMARY", on=primary)
        online = group and (group.node, group.state) == (primary.name, "Online")
        return online and "f" == sql(primary, "select pg_is_in_recovery()")

    wait_until(leads, f"{primary.name} is the primary", limit_s=120)
    assert "INSERT 0 1" == sql(primary, f"insert into numbers values ({number})")
    expected = [str(each + 1) for each in range(number)]
    for node in (primary, *standbys):
        wait_until(lambda node=node: sql(node, "table numbers order by n").split() == expected, f"{node.name} has all")
    for node in standbys:
        wait_until(lambda node=node: 900 < score(cluster, node) <= 1000, f"{node.name} is a candidate")


def score(cluster, node):
    return int(attribute(cluster, node, "master-pgsqld") or -1)


def test_switchover_and_crash_recovery(cluster):
    first, second, third = cluster.lab.nodes
    write(cluster, 1, first, second, third)

    cluster.command("group", "PRIMARY", f"/moveto:{second.name}", "/wait:90")
    write(cluster, 2, second, first, third)

    third.crash()
    write(cluster, 3, second, first)
    restart(cluster, third)
    write(cluster, 4, second, first, third)

    shell(second, f"kill -KILL $(head -1 {DATA}/postmaster.pid)")
    write(cluster, 5, second, first, third)

    for group, action in (("PRIMARY", "/offline"), ("PGSQL", "/offline"), ("PGSQL", "/online"), ("PRIMARY", "/online")):
        cluster.command("group", group, action, "/wait:90")
    write(cluster, 6, second, first, third)

    # Without the address the standbys miss the shutdown checkpoint, which the agent checks in a switchover.
    cluster.command("res", "Primary", "/removedep:IP")
    cluster.command("res", "IP", "/adddep:Primary")
    assert first.cluster("group", "PRIMARY", f"/moveto:{first.name}", "/wait:90", timeout_s=100).returncode
    assert "Switchover has been canceled" in cluster.command("events")
    write(cluster, 7, second, first, third)


def test_the_most_advanced_standby_wins_against_the_highest_score(cluster):
    first, behind, ahead = cluster.lab.nodes
    write(cluster, 1, first, behind, ahead)
    shell(first, f"sed -i '1i host replication all {behind.address}/32 reject' {DATA}/pg_hba.conf")
    sql(first, "select pg_reload_conf()")
    disconnect = f"select pg_terminate_backend(pid) from pg_stat_replication where application_name = '{behind.name}'"
    wait_until(lambda: not sql(first, disconnect) and score(cluster, behind) < 0, "the standby is disconnected")
    write(cluster, 2, first, ahead)
    # Scores are as old as the primary's last monitor action. These say that the standby which is behind is the best.
    cluster.command("res", "pgsqld", "/prop", "LooksAlivePollInterval=3600000", "IsAlivePollInterval=3600000")
    wait_until(lambda: "pgsqlms" not in first.run("ps", "-e").stdout, "the last monitor action has ended")
    cluster.command("node", behind.name, "/setattribute:master-pgsqld=1000")
    cluster.command("node", ahead.name, "/setattribute:master-pgsqld=990")

    first.crash()

    wait_until(lambda: f"{ahead.name} is the best candidate" in cluster.command("events", on=ahead), "the election")
    cluster.command("res", "pgsqld", "/prop", "LooksAlivePollInterval=5000", on=ahead)
    write(cluster, 3, ahead, behind)

    restart(cluster, first)
    wait_until(lambda: "Rebuild it as a standby" in cluster.command("explain", "PGSQL"), "the old primary is refused")
    assert "" == sql(first, "select 1")
    rebuild(cluster, first, ahead)
    write(cluster, 4, ahead, behind, first)

    rebuild(cluster, behind, ahead)  # This server is still running.
    write(cluster, 5, ahead, behind, first)
    status = " ".join(ahead.cluster("status", "PGSQL").stdout.split())
    assert f"{first.name} replica (candidate)" in status and "out of sync" not in status


def test_a_primary_without_quorum_stops_and_is_replaced(cluster):
    first, *others = cluster.lab.nodes
    write(cluster, 1, first, *others)

    first.mute()

    def primaries():
        return [node for node in others if "f" == sql(node, "select pg_is_in_recovery()")]

    wait_until(primaries, "a standby is promoted", limit_s=120)
    assert "" == sql(first, "select 1")
    (primary,) = primaries()
    write(cluster, 2, primary, *(node for node in others if node is not primary))
    first.heal()
    cluster.wait_all_up()


def test_a_restart_in_place_and_a_clean_stop_of_the_primarys_node(cluster):
    first, *others = cluster.lab.nodes
    write(cluster, 1, first, *others)
    cluster.command("node", first.name, "/restart")
    write(cluster, 2, first, *others)

    first.stop_service()
    first.wait_service_exit()

    wait_until(lambda: "Online" == cluster.group("PRIMARY", on=others[0]).state, "a standby is promoted", limit_s=120)
    primary = cluster.lab.named(cluster.group("PRIMARY", on=others[0]).node)
    first.start_service()
    write(cluster, 3, primary, *(node for node in cluster.lab.nodes if node is not primary))
    assert "failed" not in cluster.command("events", on=primary)
