"""Operations on a database of three nodes, whose commits block while it has no replica."""

import pytest

from cluster_cli.lab.lab import NETWORK, PREFIX
from tests.lab.replicated_database import LOG
from tests.postgresql.backup_site import needs_pgbackrest, running_site
from tests.postgresql.support import await_result, roles, sql
from tests.waiting import wait_until

pytestmark = needs_pgbackrest

FAR = {"directory": "/run/sql/FAR", "port": 5434}


@pytest.fixture(scope="module")
def site(directory):
    with running_site(directory) as site:
        site.sql("create table early as select 7")
        yield site


def stop_replicas(site, group, *nodes):
    for node in nodes:
        site.run("group", "stop", group, "--node", node.name, "--force")


def test_backups_are_set_up_and_a_replica_is_rebuilt_while_commits_block(site):
    _, *replicas = roles(site)
    stop_replicas(site, "SQL Replicas", *replicas)
    wait_until(lambda: "commits-blocked" in str(site.do("status")["problems"]), "commits block")

    site.do("setup-backups", "--unencrypted", "--repository", site.repository, "--force")
    site.do("backup")
    site.do("reinit", replicas[0].name, "--force")

    site.run("group", "start", "SQL Replicas")
    site.settle()
    site.sql("insert into early values (8)")
    site.do("backup")


def test_a_standby_cluster_is_promoted_without_one_of_its_replicas(site):
    first, _, absent = site.lab.nodes
    place = "--address", f"{NETWORK}.202/{PREFIX}", "--port", FAR["port"], "--folder", FAR["directory"]
    stanza = site.run("resource", "get", "SQL Replica", "BackupStanza").strip()
    site.do("follow", *place, "--repository", site.repository, "--stanza", stanza, group="FAR")
    await_result(absent, "select count(*) from early", "2", **FAR)
    site.run("group", "start", "FAR", "--on", first.name)
    stop_replicas(site, "FAR Replicas", absent)
    assert f"{absent.name} is not online" in site.refusal("promote", group="FAR")

    primary = site.lab.named(site.do("promote", "--force", group="FAR")["node"])

    assert sql(primary, "insert into early values (9) returning *", **FAR) == "9"
    for group in ("FAR", "FAR Replicas"):
        site.run("group", "stop", group, "--force")


def test_a_new_group_is_restored_while_a_node_is_down(site):
    first, second, down = site.lab.nodes
    for group in ("SQL", "SQL Replicas"):
        site.run("group", "stop", group, "--force")
        site.run("group", "delete", group, "--force")
    down.crash()
    wait_until(lambda: site.cluster.node_states(first)[down.name] == "Down", "the node is down")
    values = f"address={site.address}/24", "folder=/run/sql", LOG
    site.run("group", "create", "SQL", "--template", "postgresql-ha", *values)

    site.do("restore", "--latest", "--repository", site.repository, "--force")

    site.wait_in_sync(first, second)
    site.boot(down)
    site.settle()
    await_result(down, "select count(*) from early", "2")
