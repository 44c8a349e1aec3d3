"""Real clusters of older releases lose power under load, boot with this release, and recover by themselves."""

from __future__ import annotations

import json
import time
from contextlib import ExitStack, contextmanager

import pytest

from clussvc.model.levels import LEVEL_MAX
from cluster_cli.lab.cluster import WEB_RESOURCES
from cluster_cli.lab.lab import NETWORK, PREFIX, VIP, Lab, WaitTimeout, eventually
from tests.cluster.consistent import ConsistentCluster
from tests.lab import replicated_database as postgresql
from tests.lab.commit_client import PROGRAMS, RULE
from tests.mariadb import support as mariadb
from tests.releases.released import LONG_PROFILE, RELEASES, released
from tests.releases.test_rolling_upgrade import configurations_match

RECOVERY_TIMEOUT_S = 180.0
NEEDS_POSTGRESQL = pytest.mark.skipif(not (PROGRAMS / "postgres").exists(), reason="needs the package postgresql")


class UpgradedCluster(ConsistentCluster):
    """A cluster that queries each node with the command of the release that the node runs."""

    def query(self, *words, on):
        if on.release is None:
            return super().query(*words, on=on)
        done = on.cluster("--output", "json", *words)
        return None if done.returncode else json.loads(done.stdout)


class OldPostgresql(postgresql.Database):
    """A database from the template postgresql-copies, whose resources keep their names after an upgrade."""

    address = f"{NETWORK}.202"

    def create(self):
        values = f"address={self.address}/{PREFIX}", f"folder={postgresql.MOUNT_POINT}"
        self.command("group", "SQL", "/create", "/template:postgresql-copies", *values)
        self.command("res", "SQL Copy", "/priv", f"Access={RULE}")
        self.command("group", "SQL", "/online:NODE1", "/wait:120")
        self.create_tables()

    def wait_in_sync(self, *nodes):
        def state():
            (primary,) = self.cluster.query("res", "SQL Leader", on=self._member()) or [{}]
            return primary.get("state"), primary.get("in_step")

        expected = "Online", [node.name for node in nodes]
        eventually(lambda: state() == expected, f"SQL Leader is {expected}", timeout_s=RECOVERY_TIMEOUT_S)

    def wait_for_rows(self, client):
        """Wait until every running node has all rows that have been acknowledged so far."""
        acknowledged = {str(number) for number, _, _ in client.acknowledged()}
        for node in self.lab.nodes:
            eventually(
                lambda node=node: not node.up or acknowledged <= set(self.query(node, "table commits").split()),
                f"{node.name} has all acknowledged rows",
            )


@contextmanager
def old_cluster(directory, version):
    (commit,) = (release.commit for release in RELEASES if release.version == version)
    directory.chmod(0o755)  # Servers run under their own accounts.
    with Lab(directory=directory / version) as lab:
        for node in lab.nodes:
            node.release = released(commit)
        cluster = UpgradedCluster(lab)
        cluster.form(LONG_PROFILE)
        try:
            yield cluster
        except WaitTimeout as error:
            for node in lab.nodes:
                error.add_note(f"{node.tail()}\n{node.cluster('status').stdout}")
            raise


def lose_power(lab):
    """Switch off all running machines, and install this release. None can react to the loss of another."""
    running = [node for node in lab.nodes if node.up]
    lab.switch_ip(*(f"link set {node.port} down" for node in running))
    for node in running:
        node.crash()
    for node in lab.nodes:
        node.release = None


def problems(cluster):
    status = json.loads(cluster.lab[1].cluster("status", "--output", "json").stdout)
    return {problem["code"] for problem in status["problems"]}


def assert_upgraded(cluster):
    """Check that all nodes agree at the newest level, and that no problem remains."""
    cluster.wait_all_up(timeout_s=RECOVERY_TIMEOUT_S)
    assert {LEVEL_MAX} == {cluster.query("/version", on=node)["level"] for node in cluster.lab.nodes}
    eventually(lambda: configurations_match(cluster), "all nodes have one configuration")
    eventually(lambda: not problems(cluster), "no problem remains", timeout_s=90)


def wait_for_commits(client):
    client.wait_for(20, since_s=time.monotonic(), timeout_s=RECOVERY_TIMEOUT_S)


def test_web_group_of_0_1_0(directory):
    with old_cluster(directory, "0.1.0") as cluster:
        lab = cluster.lab
        cluster.create_web_group(failback=False)
        probe = lab.probe()
        probe.wait_answered(since_s=time.monotonic())

        lose_power(lab)
        for node in lab.nodes:
            node.boot()
            node.start_service()

        probe.wait_answered(since_s=time.monotonic(), timeout_s=RECOVERY_TIMEOUT_S)
        assert_upgraded(cluster)
        owner = cluster.owner(on=lab[1])
        assert dict.fromkeys(WEB_RESOURCES, "Online") == cluster.resource_states(on=owner)
        assert [owner] == [node for node in lab.nodes if VIP in node.addresses()]

        owner.crash()
        probe.wait_answered(since_s=time.monotonic(), timeout_s=RECOVERY_TIMEOUT_S)
        survivor = next(node for node in lab.nodes if node.up)
        assert cluster.owner(on=survivor) is not owner
        cluster.check_worker()


@NEEDS_POSTGRESQL
@mariadb.NEEDS_MARIADB
def test_postgresql_and_mariadb_of_0_4_0(directory):
    with old_cluster(directory, "0.4.0") as cluster, ExitStack() as clients:
        lab = cluster.lab
        sql, shop = OldPostgresql(lab, cluster=cluster), mariadb.Database(lab, folder="/run/shop/db")
        shop.cluster = cluster

        def mount_shop(node):
            (node.directory / "shop").mkdir(exist_ok=True)
            node.run("mount", "-o", "bind,X-mount.mkdir", f"{node.directory}/shop", "/run/shop").check_returncode()

        def boot(node):
            node.boot()
            sql.mount(node)
            mount_shop(node)
            node.start_service()

        def assert_nothing_lost():
            wait_for_commits(commits)
            writer.wait_for_commits()
            sql.wait_for_rows(commits)
            acknowledged = {str(number) for number in writer.acknowledged()}
            primary = lab.named(shop.state()["node"])
            assert acknowledged <= set(shop.sql(primary, "SELECT n FROM shop.numbers").split())

        for node in lab.nodes:
            mount_shop(node)
        sql.create()
        shop.create(f"address={mariadb.ADDRESS}/{PREFIX}")
        sql.wait_in_sync(*lab.nodes)
        shop.roles()
        commits = sql.client()
        clients.callback(commits.stop)
        with shop.writing() as writer:
            wait_for_commits(commits)

            lose_power(lab)
            for node in lab.nodes:
                boot(node)

            sql.wait_in_sync(*lab.nodes)
            shop.roles()
            assert_nothing_lost()
            assert_upgraded(cluster)

            for owner in dict.fromkeys((sql.primary, shop.roles()[0])):
                owner.crash()
                assert_nothing_lost()
                boot(owner)
                sql.wait_in_sync(*lab.nodes)
                shop.roles()
        sql.wait_for_rows(commits)


@NEEDS_POSTGRESQL
def test_postgresql_of_0_2_0_with_a_stale_replica(directory):
    """Level 1 recorded no WAL history. The stale node is the next preferred owner, and the primary boots last."""
    with old_cluster(directory, "0.2.0") as cluster, ExitStack() as clients:
        lab = cluster.lab
        sql = OldPostgresql(lab, cluster=cluster)
        sql.create()
        sql.wait_in_sync(*lab.nodes)
        commits = sql.client()
        clients.callback(commits.stop)
        wait_for_commits(commits)
        stale, former, current = lab.nodes
        stale.crash()  # It was the primary, so it also misses a change of timeline.
        sql.wait_in_sync(former, current)
        wait_for_commits(commits)
        if sql.primary is current:
            former, current = current, former
        sql.command("group", "SQL", f"/setowners:{former.name},{stale.name},{current.name}")

        lose_power(lab)
        sql.boot(stale)
        sql.boot(current)

        wait_for_commits(commits)
        assert current is sql.primary
        sql.boot(former)
        sql.wait_in_sync(*lab.nodes)
        sql.wait_for_rows(commits)
        assert_upgraded(cluster)

        current.crash()
        wait_for_commits(commits)
        sql.boot(current)
        sql.wait_in_sync(*lab.nodes)
        sql.wait_for_rows(commits)
