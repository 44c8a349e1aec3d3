"""TLS without any setting: replication, base backups, clients, renewal, and the administrator's own choices."""

import json
import subprocess

import pytest

from cluster_cli.lab.lab import NETWORK, PREFIX, Lab
from tests.lab.commit_client import PROGRAMS
from tests.lab.replicated_database import ADDRESS, MOUNT_POINT, Database
from tests.postgresql.support import await_result, roles, run, shared_directory, shell, sql
from tests.postgresql.wiretap import wiretap
from tests.waiting import wait_until

MARKER = "the record of a customer"
ENCRYPTED = "select count(*) filter (where ssl), count(*) from pg_stat_replication join pg_stat_ssl using (pid)"


@pytest.fixture(scope="module")
def database(directory):
    with Lab(directory=directory) as lab:
        database = Database(lab)
        database.cluster.form("vm")
        database.create()
        database.settle()
        sql(lab[1], "create table records (line text)")
        yield database


def tls_status(database):
    status = json.loads(database.primary.cluster("postgresql", "status", "SQL", "--output", "json").stdout)
    return {node["tls"] for node in status["nodes"]}


def is_commit_readable(database):
    primary, replica, _ = roles(database)
    with wiretap(replica, MARKER) as seen:
        assert not sql(primary, f"insert into records select '{MARKER}' from generate_series(1, 100)")
        await_result(replica, "select count(*) from records", sql(primary, "select count(*) from records"))
    return seen.has_text


def refusal(database, authority, host=ADDRESS, address=ADDRESS):
    """Connect with full verification, and return the error."""
    place = f"host={host} hostaddr={address} user=postgres sslmode=verify-full sslrootcert={authority}"
    words = database.lab.enter_client(f"{PROGRAMS}/psql", "-Xw", place, "-c", "select")
    return subprocess.run(words, capture_output=True, text=True, check=False).stderr


def fetch_authority(database, name):
    path = database.lab.directory / name
    path.write_text(database.lab[2].cluster("replica", "ca", "SQL").stdout)
    return path


def test_replication_and_base_backups_are_encrypted(database):
    primary, replica, _ = roles(database)
    assert "2|2" == sql(primary, ENCRYPTED)
    assert not is_commit_readable(database)
    wait_until(lambda: tls_status(database) == {"verified"}, "status shows TLS")
    assert "TLS: verified" in run(primary, "postgresql", "status", "SQL")

    with wiretap(replica, MARKER) as seen:
        run(primary, "replica", "rebuild", "SQL", replica.name, "--force")
    assert seen.size > 10_000_000
    assert not seen.has_text
    database.settle()

    place = f"host={ADDRESS} user=clussvc dbname=postgres passfile={MOUNT_POINT}/password sslmode=disable"
    assert "rejects connection" in primary.run(f"{PROGRAMS}/psql", "-w", place, "-c", "select").stderr


@pytest.mark.parametrize(("ssl", "complaint"), [("off", "SSL was required"), ("on", "without channel binding")])
def test_a_replica_refuses_a_server_that_poses_as_its_primary(database, ssl, complaint):
    _, replica, _ = roles(database)
    data = shared_directory(database.lab, f"other-{ssl}")
    as_postgres = f"cd {data}; setpriv --reuid postgres --regid postgres --clear-groups"
    certificate = "openssl req -x509 -noenc -newkey ec -pkeyopt group:prime256v1 -subj /CN=other"
    shell(replica, f"{as_postgres} {PROGRAMS}/initdb -NA trust -U clussvc .")
    shell(replica, f"{as_postgres} {certificate} -keyout server.key -out server.crt")
    shell(replica, f"{as_postgres} {PROGRAMS}/pg_ctl start -D . -l log -o '-p 5440 -k {data} -c ssl={ssl}'")
    try:
        place = f"{sql(replica, 'show primary_conninfo')} hostaddr=127.0.0.1 port=5440"
        assert complaint in replica.run(f"{PROGRAMS}/psql", "-w", place, "-c", "select").stderr
    finally:
        shell(replica, f"{as_postgres} {PROGRAMS}/pg_ctl stop -D . -m immediate")


def test_clients_verify_the_server_through_new_names_a_key_rotation_and_a_failover(database):
    primary, authority, added = database.primary, fetch_authority(database, "first.pem"), f"{NETWORK}.202"
    assert not refusal(database, authority)
    assert "does not match host name" in refusal(database, authority, "sql1.example.com")

    name = "Name=SQL1", "DnsSuffix=example.com"
    run(primary, "resource", "create", "SQL Name", "--group", "SQL", "--type", "Network Name", *name)
    address = f"Address={added}", f"SubnetMask={PREFIX}"
    run(primary, "resource", "create", "SQL IP 2", "--group", "SQL", "--type", "IP Address", *address)
    for host in ("sql1.example.com", "sql1", added):
        wait_until(lambda host=host: not refusal(database, authority, host), f"the certificate names {host}")
    run(primary, "resource", "delete", "SQL Name", "--force")
    run(primary, "resource", "delete", "SQL IP 2", "--force")

    senders = "select string_agg(pid::text, ' ' order by pid) from pg_stat_replication"
    before = sql(primary, senders)
    run(primary, "certificate", "rotate-keys")
    rotated = fetch_authority(database, "second.pem")
    assert rotated.read_text() != authority.read_text()
    wait_until(lambda: not refusal(database, rotated), "the server has a certificate of the new authority")
    assert not refusal(database, authority)
    assert before == sql(primary, senders)

    assert 0 == database.run_fault("crash").lost
    assert not refusal(database, authority)
    await_result(database.primary, ENCRYPTED, "2|2")


def test_settings_replace_the_certificate_or_turn_tls_off(database):
    primary, keys = database.primary, shared_directory(database.lab, "keys")
    request = "openssl req -x509 -noenc -newkey rsa:2048 -subj /CN=own.example.com -keyout own.key -out own.crt"
    shell(primary, f"cd {keys}; {request}; chown postgres *")

    def use(*settings):
        run(primary, "resource", "set", "SQL Replica", f"Settings={','.join(settings)}")

    def reconnect(expected):
        sql(primary, "select pg_terminate_backend(pid, 10000) from pg_stat_replication")
        await_result(primary, ENCRYPTED, expected)
        database.settle()

    use("ssl=on", f"ssl_cert_file={keys}/own.crt", f"ssl_key_file={keys}/own.key")
    wait_until(lambda: not refusal(database, keys / "own.crt", "own.example.com"), "the server has that certificate")
    reconnect("2|2")
    assert {"verified"} == tls_status(database)

    use("ssl=off")
    wait_until(lambda: tls_status(database) == {"off"}, "status shows that TLS is off")
    reconnect("0|2")
    assert is_commit_readable(database)

    use("ssl_ca_file=missing.crt")
    await_result(primary, ENCRYPTED, "2|2")
    assert not refusal(database, fetch_authority(database, "third.pem"))
