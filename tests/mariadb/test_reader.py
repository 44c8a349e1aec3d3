"""The read address of a replicated MariaDB database."""

import signal
import subprocess

from cluster_cli.lab.lab import NETWORK, PREFIX
from tests.mariadb.support import ADDRESS, FOLDER, NEEDS_MARIADB, Database, cluster_with_disks
from tests.waiting import wait_until

pytestmark = NEEDS_MARIADB
READERS = f"{NETWORK}.203"


def await_readers_on(database, nodes):
    """Wait until a client of the read address reaches one of these nodes, and return that."""
    by_id = {database.sql(node, "SELECT @@server_id"): node for node in nodes}
    client = ["mariadb", "--no-defaults", "--connect-timeout=2", "-BN", "-h", READERS, "-ushop", "-pshop"]
    words = database.lab.enter_client(*client, "-e", "SELECT @@server_id")

    def reached():
        return by_id.get(subprocess.run(words, capture_output=True, text=True, check=False).stdout.strip())

    wait_until(reached, "the read address has arrived", limit_s=60)
    return reached()


def test_the_read_address_avoids_the_primary_and_leaves_a_replica_that_lags_or_hangs(directory):
    with cluster_with_disks(directory) as lab:
        database = Database(lab)
        database.create(f"address={ADDRESS}/{PREFIX}", f"read={READERS}/{PREFIX}")
        primary, *replicas = database.roles()
        database.command("group", "start", "DB Read", "--timeout", "60")
        first = await_readers_on(database, replicas)
        database.command("resource", "set", "DB Reader", "MaxReplayLag=1s")

        lock = "LOCK TABLES shop.numbers READ; DO SLEEP(600)"
        sleeper = "FROM information_schema.processlist WHERE state = 'User sleep'"
        with subprocess.Popen(first.enter("mariadb", "--no-defaults", "-S", f"{FOLDER}/run/mariadb.sock", "-e", lock)):
            try:
                database.wait_for_result(first, f"SELECT COUNT(*) {sleeper}", "1")
                database.sql(primary, "INSERT INTO shop.numbers VALUES (1)")
                second = await_readers_on(database, [node for node in replicas if node is not first])
            finally:
                database.run_sql(first, f"KILL {database.sql(first, f'SELECT id {sleeper}')}")
        database.wait_for_text("lags by more than MaxReplayLag", "events", "list")

        database.signal_server(second, signal.SIGSTOP)
        await_readers_on(database, [primary, first])
