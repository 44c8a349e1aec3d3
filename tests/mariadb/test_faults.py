"""Failovers and switchovers under write load. ``writing`` checks that no acknowledged commit is lost."""

import signal
import subprocess

import pytest

from tests.mariadb.support import FOLDER, MOUNT_POINT, NEEDS_MARIADB
from tests.waiting import wait_until

pytestmark = [NEEDS_MARIADB, pytest.mark.safety]
WAITS = " WHERE state LIKE 'Waiting for semi-sync ACK%'"


def wait_for_primary(database, *nodes):
    names = [node.name for node in nodes]
    wait_until(lambda: (state := database.state()).get("state") == "Online" and state["node"] in names, "a promotion")


def test_the_acknowledger_takes_over_from_a_crashed_node_which_then_rejoins(database):
    primary, acknowledger, _ = database.settle()
    with database.writing() as writer:
        primary.crash()
        writer.wait_for_commits()
        assert acknowledger.name == database.state()["node"]
        database.boot(primary)


@pytest.mark.parametrize("role", ["acknowledger", "spare"])
def test_a_switchover_restarts_no_server(database, role):
    primary, acknowledger, spare = database.settle()
    target = acknowledger if role == "acknowledger" else spare
    ids = [database.sql(node, "SELECT @@server_id") for node in database.lab.nodes]
    with database.writing():
        database.move(target)
    assert ("1", "0") == tuple(database.sql(node, "SELECT @@read_only") for node in (primary, target))
    assert ids == [database.sql(node, "SELECT @@server_id") for node in database.lab.nodes]


def test_a_switchover_rolls_back_long_transactions(database):
    primary, acknowledger, _ = database.settle()
    client = "mariadb", "--no-defaults", "-S", f"{FOLDER}/run/mariadb.sock", "-e"
    statements = "BEGIN; INSERT INTO shop.numbers VALUES (1); INSERT INTO shop.numbers SELECT 2 + SLEEP(600)"
    with database.writing(), subprocess.Popen(primary.enter(*client, statements)) as session:
        database.wait_for_result(
            primary, "SELECT COUNT(*) FROM information_schema.processlist WHERE state = 'User sleep'", "1"
        )
        database.move(acknowledger)
        assert session.wait(10)
    assert "" == database.sql(acknowledger, "SELECT n FROM shop.numbers WHERE n < 10")


def test_a_killed_primary_drops_what_no_replica_has_and_needs_no_clone(database):
    primary, *replicas = database.settle()
    kept = database.kept(primary)
    with database.writing() as writer:
        database.signal_server(primary, signal.SIGKILL)
        wait_for_primary(database, *replicas)
        writer.wait_for_commits()
    assert kept == database.kept(primary)


def test_a_frozen_primary_is_replaced_before_a_query_times_out(database):
    primary, *replicas = database.settle()
    with database.writing():
        database.signal_server(primary, signal.SIGSTOP)
        wait_for_primary(database, *replicas)
    database.wait_for_text("stopped by a signal", "events")


@pytest.mark.parametrize("mode", ["--no-strict", "--strict"])
def test_after_reset_master_the_primary_restarts_and_the_replicas_are_cloned(database, mode):
    """RESET MASTER acknowledges the commits that wait for a replica, so a failover could lose them."""
    primary, *replicas = database.settle()
    database.command("replica", "durability", "DB", mode, "--force")
    for node in (primary, *replicas):
        database.remove_kept(node)
    with database.writing():
        database.run_sql(primary, "RESET MASTER")
        database.wait_for_text("RESET MASTER", "events")
        wait_until(lambda: all(database.kept(node) for node in replicas), "the replicas are cloned")
    assert primary.name == database.state()["node"]
    assert not database.kept(primary)
    for node in replicas:
        database.remove_kept(node)


def test_strict_mode_blocks_commits_until_a_replica_returns(database):
    primary, *replicas = database.settle()
    server_id = database.sql(primary, "SELECT @@server_id")
    database.command("replica", "durability", "DB", "--strict")
    with database.writing() as writer:
        for node in replicas:
            database.signal_server(node, signal.SIGSTOP)
        database.wait_for_text("strict mode needs", "status")
        count = len(writer.acknowledged())
        database.wait_for_result(primary, "SELECT MAX(time) > 2 FROM information_schema.processlist" + WAITS, "1")
        assert count == len(writer.acknowledged())
        for node in replicas:
            database.signal_server(node, signal.SIGCONT)
    assert server_id == database.sql(primary, "SELECT @@server_id")
    database.command("replica", "durability", "DB", "--no-strict", "--force")


def test_asynchronous_mode_waits_for_no_replica_and_a_switchover_loses_nothing(database):
    database.settle()
    database.command("replica", "durability", "DB", "--async", "--force")
    primary, *replicas = database.settle()
    database.wait_for_result(primary, "SELECT @@rpl_semi_sync_master_enabled", "0")
    with database.writing():
        database.move(replicas[0])
    assert "0" == database.sql(replicas[0], "SELECT @@rpl_semi_sync_master_enabled")
    database.command("replica", "durability", "DB", "--all")
    database.wait_for_result(replicas[0], "SELECT @@rpl_semi_sync_master_enabled", "1")


def test_the_relay_log_is_applied_before_a_promotion(database):
    primary, acknowledger, _ = database.settle()
    client = "mariadb", "--no-defaults", "-S", f"{FOLDER}/run/mariadb.sock", "-e"
    blocker = acknowledger.enter(*client, "FLUSH LOCAL TABLES WITH READ LOCK; DO SLEEP(600)")
    with database.writing() as writer, subprocess.Popen(blocker):
        sleepers = "SELECT COUNT(*) FROM information_schema.processlist WHERE state = 'User sleep'"
        database.wait_for_result(acknowledger, sleepers, "1")
        writer.wait_for_commits()
        database.signal_server(primary, signal.SIGKILL)
        wait_for_primary(database, acknowledger)


def test_an_isolated_primary_is_replaced_and_rejoins(database):
    primary, acknowledger, _ = database.settle()
    with database.writing() as writer:
        primary.mute()
        writer.wait_for_commits()
        assert "0" == database.sql(acknowledger, "SELECT @@read_only")
        primary.heal()


def test_a_stalled_acknowledger_is_replaced_and_barred(database):
    primary, acknowledger, spare = database.settle()
    with database.writing():
        database.signal_server(acknowledger, signal.SIGSTOP)
        wait_until(lambda: database.state()["in_step"] == sorted([primary.name, spare.name]), "the spare is in sync")
        database.signal_server(acknowledger, signal.SIGCONT)
    assert "1" == database.sql(primary, "SELECT COUNT(*) FROM mysql.user WHERE user LIKE 'clussvc_sync%'")


def test_a_loss_of_quorum_suspends_the_servers_and_restarts_none(database):
    nodes = database.settle()
    ids = [database.sql(node, "SELECT @@server_id") for node in nodes]
    with database.writing():
        for node in nodes:
            node.mute()
        wait_until(lambda: database.cluster.group("DB", on=nodes[0]).state == "Suspended", "a suspension", limit_s=25)
        for node in nodes:
            node.heal()
    assert ids == [database.sql(node, "SELECT @@server_id") for node in nodes]


def test_all_nodes_lose_power(database):
    database.settle()
    with database.writing():
        for node in database.lab.nodes:
            node.crash()
        for node in database.lab.nodes:
            database.boot(node)


def test_a_restarted_acknowledger_still_has_its_unapplied_relay_log(database):
    """The primary's node returns last, so the promotion must be forced."""
    primary, acknowledger, spare = database.settle()
    client = "mariadb", "--no-defaults", "-S", f"{FOLDER}/run/mariadb.sock", "-e"
    blocker = acknowledger.enter(*client, "FLUSH LOCAL TABLES WITH READ LOCK; DO SLEEP(600)")
    with database.writing() as writer, subprocess.Popen(blocker):
        sleepers = "SELECT COUNT(*) FROM information_schema.processlist WHERE state = 'User sleep'"
        database.wait_for_result(acknowledger, sleepers, "1")
        writer.wait_for_commits()
        primary.freeze()
        for node in (acknowledger, spare, primary):
            node.crash()
        for node in (acknowledger, spare):
            database.boot(node)
        wait_until(lambda: database.cluster.node_states(spare).get(primary.name) == "Down", "the primary is down")
        database.wait_for_text("was restarted", "status")
        database.command("resource", "promote", "DB Primary", acknowledger.name, "--force")
        writer.wait_for_commits()
        database.boot(primary)


def test_a_primary_with_a_full_disk_is_replaced(database):
    primary, *replicas = database.settle()
    with database.writing():
        primary.run("fallocate", "--length", "1G", f"{MOUNT_POINT}/ballast")
        wait_for_primary(database, *replicas)
        database.wait_for_text("is full", "status")
        primary.run("rm", f"{MOUNT_POINT}/ballast")
