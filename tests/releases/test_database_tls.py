"""Databases of 0.5.0 change over to TLS under load, also while a server outlives the upgrade of its node."""

import json
import runpy
import time

import pytest

from cluster_cli.lab.lab import PREFIX, REPOSITORY, Lab, Node
from tests.cluster.consistent import ConsistentCluster
from tests.lab import replicated_database as postgresql
from tests.lab.commit_client import PROGRAMS
from tests.mariadb import support as mariadb
from tests.postgresql.wiretap import wiretap
from tests.releases.released import LONG_PROFILE, PREVIOUS, released
from tests.releases.test_rolling_upgrade import replace_release
from tests.waiting import wait_until

ENCRYPTED = "select count(*) filter (where ssl), count(*) from pg_stat_replication join pg_stat_ssl using (pid)"
MARKER = "the record of a customer"


@pytest.fixture
def cluster(directory, monkeypatch, request):
    monkeypatch.setattr(Node, "starter", None)  # A preloaded service cannot execute itself again.
    directory.chmod(0o755)  # Servers run under their own accounts.
    with Lab(directory=directory / request.node.name) as lab:
        for node in lab.nodes:
            node.release = released(PREVIOUS.commit)
        # NODE1 has 0.5.0 as its own installation, beside which it later gets this release, as from a package.
        version = runpy.run_path(f"{released(PREVIOUS.commit)}/clussvc/__init__.py")["__version__"]
        metadata = lab.directory / "installed" / f"clussvc-{version}.dist-info" / "METADATA"
        metadata.parent.mkdir(parents=True)
        metadata.write_text(f"Name: clussvc\nVersion: {version}\n")
        lab[1].release = f"{lab.directory / 'installed'}:{released(PREVIOUS.commit)}"
        cluster = ConsistentCluster(lab)
        cluster.form(LONG_PROFILE)
        yield cluster


def upgrade_all_but_the_first_server(cluster, settle):
    """Reach the newest level while the primary on NODE1 still runs in a resource monitor of 0.5.0."""
    first, *others = cluster.lab.nodes
    for node in others:
        replace_release(cluster, node, None)
        settle()
    for package in ("clussvc", "cluster_cli"):
        (cluster.lab.directory / "installed" / package).symlink_to(REPOSITORY / package)
    assert "kept running" in cluster.command("node", first.name, "/restart", on=others[0])
    cluster.command("/upgrade", on=others[0])


def await_tls(cluster, group, *expected):
    def states():
        done = cluster.lab[2].cluster("replica", "status", group, "--output", "json")
        return tuple(node["tls"] for node in json.loads(done.stdout)["nodes"])

    wait_until(lambda: states() == expected, f"the states of TLS are {expected}", limit_s=60)


@pytest.mark.skipif(not (PROGRAMS / "postgres").exists(), reason="needs the package postgresql")
def test_postgresql(cluster):
    lab = cluster.lab
    database = postgresql.Database(lab, cluster=cluster)
    database.create()
    database.wait_in_sync(*lab.nodes)
    client = database.client()

    def settle():
        database.wait_in_sync(*lab.nodes)
        client.wait_for(20, since_s=time.monotonic())

    try:
        upgrade_all_but_the_first_server(cluster, settle)
        replace_release(cluster, lab[3], None)
        settle()
        await_tls(cluster, "SQL", "unknown", "optional", "optional")
        assert "0|2" == database.query(lab[1], ENCRYPTED)

        replace_release(cluster, lab[1], None)
        settle()
        await_tls(cluster, "SQL", "verified", "verified", "verified")
        wait_until(lambda: database.query(database.primary, ENCRYPTED) == "2|2", "both replicas use TLS")
        settle()
    finally:
        client.stop()
    assert [] == client.lost(database.primary, postgresql.MOUNT_POINT)


@mariadb.NEEDS_MARIADB
def test_mariadb(cluster):
    lab = cluster.lab
    for node in lab.nodes:
        (node.directory / "sql").mkdir()
        node.run("mount", "-o", "bind,X-mount.mkdir", f"{node.directory}/sql", mariadb.MOUNT_POINT).check_returncode()
    database = mariadb.Database(lab)
    database.create(f"address={mariadb.ADDRESS}/{PREFIX}")
    database.sql(lab[1], f"CREATE TABLE shop.records (n INT PRIMARY KEY) COMMENT '{MARKER}'")

    def is_clone_readable(node):
        with wiretap(node, MARKER) as seen:
            database.command("replica", "rebuild", "DB", node.name, "--force")
        database.roles()
        return seen.has_text

    database.roles()
    with database.writing():
        upgrade_all_but_the_first_server(cluster, database.roles)
        await_tls(cluster, "DB", "unknown", "off", "off")
        assert is_clone_readable(lab[3])

        database.move(lab[2])
        await_tls(cluster, "DB", "unknown", "verified", "verified")
        replace_release(cluster, lab[1], None)
        await_tls(cluster, "DB", "verified", "verified", "verified")
        assert not is_clone_readable(database.roles()[2])
