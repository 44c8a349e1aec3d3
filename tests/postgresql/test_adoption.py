"""``cluster postgresql adopt`` with databases from Debian's tools, from initdb and from Patroni."""

from __future__ import annotations

import json
import shlex
import shutil

import pytest

from cluster_cli.lab.lab import NETWORK, Lab
from tests.lab.cluster import Cluster
from tests.lab.commit_client import PROGRAMS
from tests.postgresql.interruptions import run, run_with_crashes, shell
from tests.waiting import wait_until

pytestmark = pytest.mark.xdist_group("adoption")

VERSION = PROGRAMS.parent.name
POSTGRES = "setpriv --reuid postgres --regid postgres --init-groups env HOME=/var/lib/postgresql"
PRIVATE = "/etc/postgresql /var/lib/postgresql /var/log/postgresql /etc/ssl/certs /etc/ssl/private /mnt"
SNAKEOIL = """
key=/etc/ssl/private/ssl-cert-snakeoil.key
openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=node -keyout $key -out /etc/ssl/certs/ssl-cert-snakeoil.pem
chgrp ssl-cert $key; chmod 640 $key
"""


@pytest.fixture(scope="module")
def lab(directory):
    with Lab(directory=directory, nodes=2) as made:
        for node in made.nodes:
            shell(node, f"for each in {PRIVATE}; do mount -t tmpfs -o mode=755 none $each; done")
            shell(node, "install -d -o postgres /run/postgresql /var/log/postgresql /var/lib/postgresql")
        Cluster(made).form("vm")
        yield made


def sql(node, target, *queries):
    commands = " ".join(f"-c {shlex.quote(each)}" for each in queries)
    return shell(node, f"{POSTGRES} {PROGRAMS}/psql -XAtq -v ON_ERROR_STOP=1 -d '{target}' {commands}")


def move(lab, group, node):
    Cluster(lab).command("group", group, f"/moveto:{node.name}", "/wait:60")
    wait_until(lambda: len(Cluster(lab).query("res", f"{group} Primary", on=node)[0]["in_step"]) == 2, "both in sync")


def test_a_debian_cluster_is_checked_adopted_and_given_back(lab):
    one, two = lab.nodes
    data, etc, local = f"/var/lib/postgresql/{VERSION}/main", f"/etc/postgresql/{VERSION}/main", "host=/run/postgresql"
    shell(
        one,
        f"""{SNAKEOIL}
        install -d -o postgres /mnt/wal /mnt/space
        pg_createcluster --locale C.UTF-8 -o ssl=on {VERSION} main -- --no-sync --waldir=/mnt/wal
        echo "include '/mnt/tuning.conf'" > {etc}/conf.d/site.conf; echo 'work_mem = 7MB' > /mnt/tuning.conf
        echo 'hostssl all @admins samenet trust' >> {etc}/pg_hba.conf; echo postgres > {etc}/admins
        echo 'staff root postgres' >> {etc}/pg_ident.conf
        cp $({PROGRAMS}/pg_config --pkglibdir)/tcn.so /mnt/own.so
        pg_ctlcluster {VERSION} main start""",
    )
    sql(
        one,
        local,
        "create tablespace space location '/mnt/space'",
        "create table orders tablespace space as select 17 n; create unlogged table cache as select 1",
        "create function own() returns trigger language c as '/mnt/own', 'triggered_change_notification'",
        """create database "-odd 'name=" tablespace space""",
        "vacuum full pg_proc, pg_extension",
    )
    shell(two, "mkdir -p /mnt/space/other; mount -t tmpfs -o size=8m,X-mount.mkdir none /mnt/wal")
    adopt = ("adopt", "SQL", "--data", data, "--address", f"{NETWORK}.201/24")
    expected = ["NODE2: /mnt/space is not empty", "NODE2: the library /mnt/own", "NODE2: ssl_key_file is"]
    expected += ["NODE2: the disk of /mnt/wal has 8 MB free", "(public.cache in postgres)"]

    report = run(two, *adopt, "--dry-run", status=1)
    assert not [each for each in (*expected, "NODE1: a server is running") if each not in report], report
    shell(one, f"pg_ctlcluster {VERSION} main stop")
    listing = f"find {data} {etc} /mnt -printf '%p %s %T@\\n' | sort | md5sum"
    before, report = shell(one, listing), run(two, *adopt, status=1)
    assert not [each for each in expected if each not in report], report
    shell(two, f"{SNAKEOIL} rmdir /mnt/space/other; umount /mnt/wal; touch /mnt/own.so")
    assert "unlogged tables will be lost" in run(two, *adopt, status=7)
    assert before == shell(one, listing)

    assert run_with_crashes(two, *adopt, "--force")

    assert "is complete" in run(two, *adopt)
    assert shell(one, f"cat {etc}/start.conf").endswith("disabled")
    assert "1" == sql(one, f"host={NETWORK}.201 sslmode=require", "table cache")
    sql(one, f"host={NETWORK}.201 sslmode=require", "drop table cache")
    wait_until(lambda: "public.cache" not in one.cluster("status").stdout, "no rows are at risk")
    move(lab, "SQL", two)
    facts = "table orders; show work_mem; select map_name from pg_ident_file_mappings; insert into orders values (18)"
    assert ["17", "7MB", "staff"] == sql(one, f"host={NETWORK}.201 sslmode=require", facts).split()
    assert "/mnt/wal" == shell(two, "readlink /var/lib/postgresql/SQL/data/pg_wal")

    assert "NODE1 is not the primary" in run(two, "adopt", "SQL", "--rollback", "--force", status=1)
    move(lab, "SQL", one)
    for _ in range(2):
        run(two, "adopt", "SQL", "--rollback", "--force")
    for group in ("SQL", "SQL Replicas"):
        assert not one.cluster("group", "delete", group).returncode
    shell(one, f"pg_ctlcluster {VERSION} main start")
    assert ["17", "18", "19"] == sql(one, local, "insert into orders values (19); table orders").split()
    shell(one, f"pg_ctlcluster {VERSION} main stop")


def test_data_that_fill_their_own_file_system_stay_on_it(lab):
    one, two = lab.nodes
    shell(
        two,
        f"""mount -t tmpfs -o X-mount.mkdir none /mnt/disk; chown postgres /mnt/disk
        {POSTGRES} {PROGRAMS}/initdb --no-sync --locale=C /mnt/disk; mkdir /mnt/disk/lost+found
        echo 'port = 5440' >> /mnt/disk/postgresql.conf
        echo 'create table t as select 7' | {POSTGRES} {PROGRAMS}/postgres --single -D /mnt/disk""",
    )
    adopt = ("adopt", "Own Disk", "--data", "/mnt/disk", "--address", f"{NETWORK}.202/24")
    assert "holds no database on NODE1" in run(one, *adopt, "--node", "node1", status=1)
    wrong = ("--folder", "/var/lib/postgresql/x", "--programs", "/mnt", "--address", f"{one.address}/24", "-o", "json")
    problems = json.loads(run(one, *adopt, *wrong, status=1))["problems"]
    assert ["NODE2", "NODE1, NODE2", "Own Disk"] == [each.partition(":")[0] for each in problems], problems

    assert "In sync: NODE1, NODE2" in run(one, *adopt, "--read", f"{NETWORK}.203/24")

    assert "7" == sql(one, r"host=/mnt/disk/Own\ Disk port=5440", "table t")
    assert "exists already" in run(one, *adopt, "--data", "/mnt/other", status=1)
    run(one, "adopt", "Own Disk", "--rollback", "--force")
    assert '"7"' in shell(two, f"echo 'table t' | {POSTGRES} {PROGRAMS}/postgres --single -D /mnt/disk")


@pytest.mark.skipif(not (shutil.which("patroni") and shutil.which("etcd")), reason="needs patroni and etcd")
def test_the_directory_of_a_stopped_patroni(lab):
    one, two = lab.nodes
    data = "/var/lib/postgresql/patroni"
    server = {"listen": "127.0.0.1:5441", "connect_address": f"{one.address}:5441", "data_dir": data}
    server |= {"bin_dir": str(PROGRAMS), "pgpass": f"{data}.pgpass", "parameters": {"unix_socket_directories": "."}}
    server |= {"authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "replicator"}}}
    config = {"scope": "old", "name": "one", "etcd3": {"host": "127.0.0.1:2379"}, "postgresql": server}
    config |= {"restapi": {"listen": f"{one.address}:8008"}, "watchdog": {"mode": "off"}}
    dcs = {"loop_wait": 1, "slots": {"two": {"type": "physical"}}, "postgresql": {"parameters": {"work_mem": "9MB"}}}
    config |= {"bootstrap": {"dcs": dcs, "initdb": [{"locale": "C"}]}}
    shell(
        one,
        f"""echo '{json.dumps(config)}' > /mnt/patroni.yml
        etcd --data-dir /mnt/etcd >/dev/null 2>&1 & etcd=$!
        {POSTGRES} env -i PATH=/usr/bin:/bin patroni /mnt/patroni.yml & patroni=$!
        trap 'kill $patroni; wait $patroni; kill $etcd' EXIT
        timeout 60 sh -c 'until test -e {data}/pg_replslot/two; do sleep 0.1; done'""",
    )

    output = run(one, "adopt", "OLD", "--data", data, "--address", f"{NETWORK}.204/24")

    assert "the replication slots two" in output and "Patroni has managed" in output
    move(lab, "OLD", two)
    shown = sql(two, "host=/var/lib/postgresql/OLD port=5441", "create table t (); show work_mem; show ident_file")
    assert ["9MB", "/var/lib/postgresql/OLD/data/pg_ident.conf"] == shown.split()
