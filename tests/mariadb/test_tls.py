"""TLS without any setting: replication, clones, clients, renewal, and the administrator's own choices."""

import json
import subprocess

from tests.mariadb.support import ADDRESS, FOLDER
from tests.postgresql.wiretap import wiretap
from tests.waiting import wait_until

MARKER = "the record of a customer"
RECORDS = "CREATE TABLE IF NOT EXISTS shop.records (n INT AUTO_INCREMENT PRIMARY KEY, line TEXT)"


def tls_status(database):
    return {
        node["tls"] for node in json.loads(database.command("replica", "status", "DB", "--output", "json"))["nodes"]
    }


def is_commit_readable(database):
    primary, replica, _ = database.settle()
    count = "SELECT COUNT(*) FROM shop.records"
    with wiretap(replica, MARKER) as seen:
        database.sql(primary, f"{RECORDS}; INSERT INTO shop.records (line) VALUES (REPEAT('{MARKER}', 10))")
        database.wait_for_result(replica, count, database.sql(primary, count))
    return seen.has_text


def refusal(database, authority):
    """Connect with full verification, and return the error."""
    words = "mariadb", "--no-defaults", "-h", ADDRESS, "-ushop", "-pshop", "-e", "DO 1"
    words = database.lab.enter_client(*words, f"--ssl-ca={authority}", "--ssl-verify-server-cert")
    return subprocess.run(words, capture_output=True, text=True, check=False).stderr


def fetch_authority(database, name):
    path = database.lab.directory / name
    path.write_text(database.command("replica", "ca", "DB"))
    return path


def replication_of(database, node):
    done = node.run("mariadb", "--no-defaults", "-ES", f"{FOLDER}/run/mariadb.sock", "-e", "SHOW SLAVE STATUS")
    return dict(line.lstrip().partition(": ")[::2] for line in done.stdout.splitlines())


def self_signed(database, *addresses):
    path = database.lab.directory / "own.pem"
    words = "openssl", "req", "-x509", "-noenc", "-newkey", "rsa:2048", "-subj", f"/CN={ADDRESS}"
    if addresses:
        words += "-addext", f"subjectAltName={','.join(f'IP:{address}' for address in addresses)}"
    subprocess.run([*words, "-keyout", path, "-out", path], check=True, capture_output=True)
    database.lab.directory.chmod(0o755)
    path.chmod(0o644)
    return path


def test_replication_and_clones_are_encrypted(database):
    assert not is_commit_readable(database)
    wait_until(lambda: tls_status(database) == {"verified"}, "status shows TLS")

    *_, spare = database.settle()
    with wiretap(spare, MARKER) as seen:
        database.command("replica", "rebuild", "DB", spare.name, "--force")
    assert seen.size > 10_000_000
    assert not seen.has_text
    assert MARKER in database.sql(spare, "SELECT line FROM shop.records")


def test_a_manual_downgrade_is_undone(database):
    *_, spare = database.settle()
    database.run_sql(spare, "STOP SLAVE; CHANGE MASTER TO master_ssl = 0; START SLAVE")

    def is_verified():
        status = replication_of(database, spare)
        names = "Master_SSL_Allowed", "Master_SSL_Verify_Server_Cert", "Slave_IO_Running"
        return all(status.get(name) == "Yes" for name in names)

    wait_until(is_verified, "the replica verifies its primary again")


def test_clients_verify_the_server_through_a_key_rotation_and_a_switchover(database):
    _, replica, _ = database.settle()
    authority = fetch_authority(database, "first.pem")
    assert not refusal(database, authority)
    assert "TLS/SSL error" in refusal(database, self_signed(database))

    with database.writing():
        database.command("certificate", "rotate-keys")
        rotated = fetch_authority(database, "second.pem")
        assert rotated.read_text() != authority.read_text()
        wait_until(lambda: not refusal(database, rotated), "the server has a certificate of the new authority")
        assert not refusal(database, authority)
        database.move(replica)
    assert not refusal(database, authority)


def test_settings_replace_the_certificate_or_turn_tls_off(database):
    def restart_with(*settings):
        database.set_settings(*settings)
        with database.writing():
            database.command("resource", "restart", "DB Replica", "--force", "--timeout", "170")

    own = self_signed(database)
    restart_with(f"ssl_cert={own}", f"ssl_key={own}", f"ssl_ca={own}")
    wait_until(lambda: tls_status(database) == {"unverified"}, "status shows that the certificate is not verified")
    assert not refusal(database, own)
    assert not is_commit_readable(database)

    primary, replica, spare = database.settle()
    addresses = ADDRESS, *(node.address for node in database.lab.nodes)

    def renew():
        self_signed(database, *addresses)
        for node in (primary, replica):
            database.sql(node, "FLUSH LOCAL SSL")

    renew()
    database.move(replica)
    wait_until(lambda: tls_status(database) == {"verified"}, "a certificate that names the nodes is verified")
    database.settle()
    renew()
    database.run_sql(spare, "STOP SLAVE IO_THREAD")
    database.settle()
    assert "Yes" == replication_of(database, spare)["Master_SSL_Verify_Server_Cert"]

    restart_with("ssl=off")
    wait_until(lambda: tls_status(database) == {"off"}, "status shows that TLS is off")
    assert is_commit_readable(database)
