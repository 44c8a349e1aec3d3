"""Replicated PostgreSQL without a floating address, on three nodes in three subnets."""

import signal
import subprocess

import pytest

from cluster_cli.lab.lab import eventually, signal_all
from cluster_cli.lab.routed import RoutedLab
from tests.lab.cluster import Cluster
from tests.lab.commit_client import PROGRAMS
from tests.lab.replicated_database import GROUP, LOG, MOUNT_POINT, Database

pytestmark = pytest.mark.skipif(not (PROGRAMS / "postgres").exists(), reason="needs PostgreSQL")


@pytest.fixture(scope="module")
def created(directory):
    with RoutedLab(directory=directory, sites=(1, 1, 1)) as lab:
        Cluster(lab).form("loopback")
        database = Database(lab)
        database.address = ",".join(node.address for node in lab.nodes)
        database.command("group", GROUP, "/create", "/template:postgresql-ha", f"folder={MOUNT_POINT}", LOG)
        database.command("res", f"{GROUP} Replica", "/priv", "Access=host all postgres 10.77.0.0/16 trust")
        database.command("group", GROUP, "/online:NODE1", "/wait:60")
        database.create_tables()
        yield database


@pytest.fixture
def database(created):
    created.settle()
    return created


def replicas_of(database, primary):
    return [node for node in database.lab.nodes if node is not primary]


def upstream(database, node):
    return database.query(node, "select sender_host from pg_stat_wal_receiver where status = 'streaming'")


def wait_following(database, primary, nodes):
    for node in nodes:
        eventually(lambda node=node: upstream(database, node) == primary.address, f"{node.name} follows {primary.name}")


def rewinds(database):
    return database.command("events", "/limit:1000").count("are rewound")


def survive(database, fault):
    former = database.primary
    result = database.run_fault(fault)
    print(f"{fault}: {result}")
    assert result.lost == 0
    assert database.primary is not former
    wait_following(database, database.primary, replicas_of(database, database.primary))


def test_switchovers_need_no_rewind(database):
    before = rewinds(database)
    for _ in database.lab.nodes:
        survive(database, "move")
    assert rewinds(database) == before


@pytest.mark.parametrize("fault", ["crash", "server", "silence", "lag"])
def test_replicas_follow_a_failover(database, fault):
    survive(database, fault)


def test_former_primary_that_keeps_running_gets_no_acknowledgement_and_is_rewound(database):
    """Only its cluster processes are stopped, so it stays reachable and nothing but the replicas holds it back."""
    former, before = database.primary, rewinds(database)
    others = replicas_of(database, former)
    stopped = [each for each in former.processes() if each.pid in (former.service(), *former.monitors())]
    signal_all(stopped, signal.SIGSTOP)
    try:
        eventually(
            lambda: [each for each in others if database.query(each, "select pg_is_in_recovery()") == "f"],
            "another node is promoted",
        )
        eventually(
            lambda: database.query(former, "select count(*) from pg_stat_replication") == "0",
            "the former primary has no replica",
        )
        insert = (f"{PROGRAMS}/psql", "-h", MOUNT_POINT, "-U", "postgres", "-c", "insert into commits values (-1)")
        assert former.run("timeout", "-s", "KILL", "3", *insert).returncode
        assert database.query(former, "select count(*) from pg_stat_activity where wait_event = 'SyncRep'") == "1"
    finally:
        signal_all(stopped, signal.SIGCONT)

    database.settle()
    assert rewinds(database) == before + 1
    wait_following(database, database.primary, [former])
    assert database.query(former, "select count(*) from commits where number = -1") == "0"


def test_replicas_follow_nobody_while_there_is_no_primary(database):
    database.command("group", GROUP, "/offline", "/wait:60")
    for node in database.lab.nodes:
        eventually(lambda node=node: "no-primary" in database.query(node, "show primary_conninfo"), "no upstream")
    database.command("group", GROUP, "/online", "/wait:60")

    wait_following(database, database.primary, replicas_of(database, database.primary))


def test_quorum_commit_with_tls_survives_a_crash(database):
    """The candidate must query the other replica, at its node's address and under the name in the certificate."""
    files = database.lab.directory / "tls"
    files.mkdir(mode=0o755)
    database.lab.directory.chmod(0o755)
    made = database.lab[1].run(
        "sh",
        "-ec",
        f"cd {files}; openssl req -x509 -noenc -days 90 -newkey rsa:2048 -subj /CN=sql -keyout key -out crt"
        " -addext subjectAltName=DNS:sql.test; chown postgres key",
    )
    assert not made.returncode, made.stderr
    tls = (f"TlsCertificate={files}/crt", f"TlsKey={files}/key", f"TlsAuthority={files}/crt")
    refused = database.lab[1].cluster("res", f"{GROUP} Replica", "/priv", *tls)
    assert refused.returncode and "needs TlsServerName" in " ".join(refused.stderr.split())
    database.command("res", f"{GROUP} Replica", "/priv", *tls, "TlsServerName=sql.test")
    database.command("res", f"{GROUP} Primary", "/priv", "SynchronousCount=1")
    encrypted = (
        "select count(*) from pg_stat_replication join pg_stat_ssl using (pid) where ssl and sync_state = 'quorum'"
    )
    eventually(lambda: database.query(database.primary, encrypted) == "2", "both replicas use TLS and quorum commit")

    assert database.run_fault("crash").lost == 0
    eventually(lambda: database.query(database.primary, encrypted) == "2", "both replicas follow the new primary")


def test_database_with_one_address_for_each_subnet(database):
    addresses = {node.name: f"10.77.{node.number}.60" for node in database.lab.nodes}
    given = ",".join(f"{each}/24" for each in addresses.values())
    values = (f"address={given}", "port=5433", "folder=/run/second", "log=/run/second.log")
    database.command("group", "TWO", "/create", "/template:postgresql-ha", *values)
    database.command("res", "TWO Replica", "/priv", "Access=host all postgres 10.77.0.0/16 trust")
    database.command("group", "TWO", "/online:NODE1", "/wait:60")

    def answer(query):
        target = f"postgresql://postgres@{','.join(addresses.values())}/postgres?port=5433&connect_timeout=2"
        argv = database.lab.enter_client(f"{PROGRAMS}/psql", "-XAtq", target, "-c", query)
        return subprocess.run(argv, capture_output=True, text=True, check=False).stdout.strip()

    synchronous = "select inet_server_addr(), count(*) from pg_stat_replication where sync_state = 'sync'"
    eventually(lambda: answer(synchronous) == f"{addresses['NODE1']}|2", "both replicas are synchronous")
    eventually(lambda: len(database.cluster.query("res", "TWO Primary", on=database.lab[1])[0]["in_step"]) == 3, "sync")
    database.command("group", "TWO", "/moveto:NODE3", "/wait:60")
    eventually(lambda: answer(synchronous) == f"{addresses['NODE3']}|2", "both replicas follow NODE3")
