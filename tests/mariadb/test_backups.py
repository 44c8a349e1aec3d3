"""Scheduled backups and restores in a cluster."""

import json
import shutil
import signal
import tempfile
import time

import pytest

from cluster_cli.lab.lab import NETWORK, PREFIX, WaitTimeout
from tests.mariadb.support import ADDRESS, MOUNT_POINT, NEEDS_MARIADB, Database, Writer
from tests.mariadb.test_backup_tool import finished_second
from tests.mariadb.test_operation import replica_group
from tests.waiting import wait_until

pytestmark = NEEDS_MARIADB
ROWS = "SELECT GROUP_CONCAT(n ORDER BY n) FROM shop.numbers"


@pytest.fixture(scope="module")
def repository(database):
    with tempfile.TemporaryDirectory(dir="/tmp") as path:
        shutil.chown(path, "mysql")
        database.roles()
        assert "The full backup" in database.command(
            "mariadb", "setup-backups", "DB", "--unencrypted", "--repository", path
        )
        yield path


def commit(database, *numbers):
    """Replace the rows, and return a time at which the table has them."""
    rows = ",".join(f"({number})" for number in numbers)
    database.sql(database.roles()[0], f"DELETE FROM shop.numbers; INSERT INTO shop.numbers VALUES {rows}")
    return time.strftime("%Y-%m-%d %H:%M:%S UTC", time.gmtime(finished_second()))


def assert_rows(database, expected):
    for node in database.roles():
        database.wait_for_result(node, ROWS, expected)


def restore(database, *options):
    return json.loads(database.command("mariadb", "restore", database.group, *options, "--force", "-o", "json"))


def test_restores_in_place_cross_failovers_and_earlier_restores(database, repository):
    early = commit(database, 1)
    crashed = database.roles()[0]
    database.signal_server(crashed, signal.SIGKILL)
    wait_until(lambda: database.state().get("node") != crashed.name, "another node takes over", limit_s=60)
    late = commit(database, 2)

    first = restore(database, "--time", early)
    assert_rows(database, "1")
    assert 3 == database.command("mariadb", "kept", "DB").count(f"kept-{first['kept']}")
    database.command("mariadb", "discard", "DB", first["kept"], "--force")

    commit(database, 3)
    restore(database, "--time", late, "--node", crashed.name)
    assert_rows(database, "2")

    restore(database, "--undo")
    assert_rows(database, "3")
    listing = database.command("mariadb", "backups", "DB")
    assert "Recovery window" in listing and "Problem" not in listing


def test_the_latest_commit_is_restored_in_place_and_into_a_copy(database, repository):
    commit(database, 4)
    restore(database, "--latest")
    assert_rows(database, "4")

    commit(database, 5)
    copy = Database(database.lab, "COPY", f"{MOUNT_POINT}/copy")
    place = "--address", f"{NETWORK}.202/{PREFIX}", "--port", "3307", "--folder", copy.folder
    restore(database, "--latest", "--into", "COPY", *place)
    assert_rows(copy, "5")
    remove(copy)


def test_commits_resume_after_a_restore_and_its_undo_although_they_block_during_the_clone(database, repository):
    database.roles()
    writer = Writer(database.lab, ADDRESS)
    try:
        for option in ("--latest", "--undo"):
            restore(database, option)
            writer.wait_for_commits()
            database.roles()
    except WaitTimeout as error:
        raise WaitTimeout(f"{error}\n{database.member().cluster('status').stdout}") from None
    finally:
        writer.stop()


def test_backups_are_set_up_and_taken_while_commits_block(database, repository):
    primary, *replicas = database.settle()
    groups = [replica_group(database, node) for node in replicas]
    with database.writing() as writer:
        try:
            for group in groups:
                database.command("group", "stop", group, "--force", "--timeout", "60")
            blocked = "SELECT COUNT(*) > 0 FROM information_schema.processlist WHERE info LIKE 'insert%'"
            database.wait_for_result(primary, blocked, "1")
            database.command("mariadb", "setup-backups", "DB", "--keep", "3")
            database.command("mariadb", "backup", "DB")
        finally:
            for group in groups:
                database.command("group", "start", group, "--timeout", "60")
        writer.wait_for_commits()


def test_every_node_purges_its_expired_logs_once_they_are_archived(database, repository):
    commit(database, 7)
    nodes = database.roles()
    newest = [database.sql(node, "FLUSH LOCAL BINARY LOGS; SHOW MASTER STATUS").split()[0] for node in nodes]
    database.command("mariadb", "backup", "DB")
    finished_second()

    database.set_settings("binlog_expire_logs_seconds=1")

    def oldest():
        return [database.sql(node, "SHOW BINARY LOGS").split()[0] for node in nodes]

    wait_until(lambda: newest == oldest(), "the logs are purged", limit_s=90)
    database.set_settings()


def remove(database):
    for group in (database.group, f"{database.group} Replicas"):
        database.command("group", "stop", group, "--force", "--timeout", "60")
    for node in database.lab.nodes:
        node.run("rm", "-r", database.folder)


def test_an_empty_group_is_restored_from_a_named_repository(database, repository):
    commit(database, 6)
    database.command("mariadb", "backup", "DB")
    new = Database(database.lab, "NEW", f"{MOUNT_POINT}/new")
    values = f"address={NETWORK}.203/{PREFIX}", "port=3308", f"folder={new.folder}", "new=0"
    new.command("group", "create", "NEW", "--template", "mariadb-ha", f"read={NETWORK}.204/{PREFIX}", *values)
    new.set_settings()

    restore(new, "--latest", "--repository", repository, "--stanza", "DB")

    assert_rows(new, "6")

    new.command("group", "start", "NEW Read", "--timeout", "60")
    restore(new, "--latest", "--repository", repository, "--stanza", "DB")
    assert_rows(new, "6")
    new.wait_for_text("Online", "group", "NEW Read", "/status")
    new.command("group", "stop", "NEW Read", "--timeout", "60")
    remove(new)


def test_the_schedule_runs_and_a_missing_repository_is_reported(database, repository):
    def newest():
        return json.loads(database.command("mariadb", "status", "DB", "-o", "json"))["backups"]["last_backup_s"] or 0

    database.command("mariadb", "setup-backups", "DB", "--incremental", "every 10s", "--option", "archive-interval=2")
    since_s = time.time()
    wait_until(lambda: newest() > since_s, "a scheduled backup has finished", limit_s=60)

    shutil.move(f"{repository}/mariadb/DB", f"{repository}/away")
    database.wait_for_text("archiving fails", "status")
    database.command("mariadb", "setup-backups", "DB", "--off", "--force")
    wait_until(lambda: "archiving fails" not in database.member().cluster("status").stdout, "the warning is cleared")
