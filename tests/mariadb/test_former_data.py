"""What is kept of replaced data, and how their positions compare, on real servers without a cluster."""

import subprocess

import pytest

from clussvc.plugin.replication.kept_data import is_expendable
from clussvc.resources.types.mariadb.integrity import lineage
from clussvc.resources.types.mariadb.replication import former_data
from clussvc.resources.types.mariadb.server.gtid import History
from tests.mariadb.support import NEEDS_MARIADB
from tests.mariadb.test_integrity import empty, primary, replica  # noqa: F401
from tests.waiting import wait_until

# ruff: noqa: F811
pytestmark = NEEDS_MARIADB


def history(machine):
    return machine.server.history(machine.server.probe)


def includes(machine, other):
    position = other.server.comparable_position(other.server.probe)
    return machine.server.has_position(machine.server.probe, position)


def replace_data(machine, successor, failed_over=None):
    machine.crash()
    kept = former_data.keep(machine.layout, "diverged", successor, failed_over)
    assert (kept.path / "ibdata1").exists()
    return kept


def test_the_transactions_that_the_successor_lacks_are_kept_and_can_be_applied(primary, replica):
    primary.sql("INSERT INTO shop.t VALUES (1)", "FLUSH BINARY LOGS", "INSERT INTO shop.t VALUES (2)")
    replica.follow(primary).forget()
    replica.promote()
    replica.sql("INSERT INTO shop.t VALUES (10)")
    primary.sql("INSERT INTO shop.t VALUES (3)", "FLUSH BINARY LOGS", "CREATE TABLE shop.u SELECT 4 AS n")

    kept = replace_data(primary, history(replica))

    assert is_expendable(kept.label)
    assert not is_expendable(kept.transactions.name)
    load = f"mariadb-binlog --skip-gtid-strict-mode {kept.transactions}/* | grep -v '@@session.gtid_seq_no' | mariadb"
    subprocess.run(f"{load} --no-defaults -S {replica.layout.socket}", shell=True, check=True)
    assert ((1,), (2,), (3,), (4,), (10,)) == replica.sql(
        "SELECT n FROM shop.t UNION ALL SELECT n FROM shop.u ORDER BY 1"
    )


@pytest.mark.parametrize("is_written_later", [False, True])
def test_only_the_transactions_from_before_a_failover_are_expendable(primary, is_written_later):
    successor = history(primary)
    primary.sql("INSERT INTO shop.t VALUES (1)")
    failed_over = history(primary)
    if is_written_later:
        primary.sql("INSERT INTO shop.t VALUES (2)")

    kept = replace_data(primary, successor, failed_over)

    assert is_expendable(kept.transactions.name) != is_written_later


def test_data_that_are_only_behind_are_expendable(primary):
    kept = replace_data(primary, history(primary) | History.parse("0-7-1000"))

    assert (True, None) == (is_expendable(kept.label), kept.transactions)


def test_all_data_are_kept_if_the_diverged_transactions_were_purged(primary):
    common = history(primary)
    primary.sql("INSERT INTO shop.t VALUES (1)", "FLUSH BINARY LOGS")
    purge = "PURGE BINARY LOGS BEFORE NOW() + INTERVAL 1 DAY", "SHOW BINARY LOGS"
    wait_until(lambda: len(primary.sql(*purge)) == 1, "one binary log is left")

    assert not is_expendable(replace_data(primary, common).label)


def test_all_data_of_another_database_are_kept(primary):
    kept = replace_data(primary, History.parse("0-7-1000"))

    assert (False, None) == (is_expendable(kept.label), kept.transactions)


def test_all_data_are_kept_if_the_successor_was_in_doubt(primary):
    primary.layout.make_directory(primary.layout.incoming)
    primary.layout.write(primary.layout.incoming / lineage.FILE, "other")

    assert not is_expendable(replace_data(primary, history(primary)).label)


def test_all_data_are_kept_if_only_the_relay_log_has_a_transaction(primary, replica):
    replica.follow(primary)
    common = history(primary)
    replica.sql("STOP SLAVE SQL_THREAD")
    primary.sql("INSERT INTO shop.t VALUES (1)")
    wait_until(lambda: replica.server.probe.row("SHOW SLAVE STATUS")["Gtid_IO_Pos"] == str(history(primary)), "receipt")

    assert not is_expendable(replace_data(replica, common).label)


def test_data_without_a_history_are_neither_older_nor_newer_than_others(primary, replica):
    assert (False, False, True) == (includes(primary, replica), includes(replica, primary), includes(replica, replica))


def test_data_whose_history_was_erased_are_newer_than_those_of_their_replica(primary, replica):
    replica.follow(primary).forget()
    primary.layout.write(primary.layout.reset_mark, str(history(primary)))
    primary.sql("RESET MASTER", "INSERT INTO shop.t VALUES (1)")

    assert (True, False) == (includes(primary, replica), includes(replica, primary))
