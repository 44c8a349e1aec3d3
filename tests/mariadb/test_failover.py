"""One failover of replicated MariaDB on two nodes. It is in the system tier, unlike the other tests here."""

import signal

import pytest

from tests.mariadb.support import NEEDS_MARIADB, running_database

pytestmark = [pytest.mark.suite("services"), NEEDS_MARIADB, pytest.mark.safety]


def test_a_failover_loses_no_acknowledged_commit_and_the_former_primary_rejoins(directory):
    with running_database(directory, nodes=2) as database:
        primary, replica = database.roles()
        with database.writing():
            database.signal_server(primary, signal.SIGKILL)
            database.wait_for_result(replica, "SELECT @@read_only", "0")

        assert [replica, primary] == database.roles()
        assert [] == database.kept(primary)
