"""Scheduled restore tests report each kind of damage. The tests share one database."""

import contextlib
import json
import shutil
import tempfile
import time
from pathlib import Path

import pytest

from tests.mariadb.support import NEEDS_MARIADB
from tests.postgresql.restore.damage import contents, damaged, missing, next_scheduled, status_of
from tests.waiting import wait_until

pytestmark = NEEDS_MARIADB
ISOLATED = """@@skip_networking AND NOT @@log_bin AND @@event_scheduler = 'OFF'
AND NOT EXISTS (SELECT 1 FROM information_schema.processlist WHERE command LIKE 'Slave%')""".replace("\n", " ")
PREPARED = "XA START 'x'; INSERT INTO shop.numbers VALUES (9); XA END 'x'; XA PREPARE 'x'"


@pytest.fixture(scope="module")
def shared(database):
    """An encrypted backup, and archived segments with two rows and a prepared transaction."""
    with tempfile.TemporaryDirectory(dir="/tmp") as name:
        shared = Path(name)
        shutil.chown(shared, "mysql")
        (shared / "key").write_text("right-passphrase")
        (shared / "scratch").mkdir()
        primary = database.roles()[0]
        options = "--secret-file", f"repo1-cipher-pass={shared}/key", "--option", "archive-interval=2"
        schedules = "--full=never", "--incremental=never"
        database.command("mariadb", "setup-backups", "DB", "--repository", name, *options, *schedules)
        for statement in ("INSERT INTO shop.numbers VALUES (1)", "INSERT INTO shop.numbers VALUES (2)", PREPARED):
            count = len(segments(shared))
            database.sql(primary, statement)
            wait_until(lambda count=count: len(segments(shared)) > count, "it is archived", limit_s=60)
        database.command("resource", "set", "DB Replica", f"BackupOptions=repo1-path={shared}")
        database.command("replica", "setup-restore-tests", "DB", "--folder", f"{shared}/scratch", "--database", "shop")
        yield shared


def segments(shared):
    return sorted(shared.glob("mariadb/DB/archive/*/*.binlog.z"))


def without_segment(shared, index):
    segment = segments(shared)[index]
    return missing(*segment.parent.glob(segment.name.replace("binlog.z", "*")))


def stored(shared):
    """Return the files, except the record in which the primary notes the time of each archiving run."""
    files = contents(shared / "mariadb").items()
    return {path: content for path, content in files if content[1] and "timeline.info" not in path.name}


@contextlib.contextmanager
def wrong_passphrase(database):
    database.command("res", "DB Replica", "/priv", "BackupSecrets=repo1-cipher-pass=another-passphrase")
    yield
    database.command("res", "DB Replica", "/priv", "BackupSecrets=repo1-cipher-pass=right-passphrase")


def test_a_test_replays_everything_in_isolation_and_changes_nothing(database, shared):
    assert "0 4 * * *" == status_of(database.lab[1], "DB")["restore_test"]["schedule"]
    query = f"SELECT COUNT(*) = 2 AND {ISOLATED} FROM numbers"
    database.command("replica", "setup-restore-tests", "DB", "--query", query)
    before = stored(shared)

    result = json.loads(database.command("replica", "test-restore", "DB", "--output", "json"))

    assert database.roles()[2].name == result["node"], "no commit waits for the spare"
    assert segments(shared)[-2].stat().st_mtime - 1 <= result["reached_s"] <= time.time()
    assert before == stored(shared)
    assert not list((shared / "scratch").iterdir())
    assert "passed at" in database.command("mariadb", "status", "DB")


DAMAGES = {
    "gap": (lambda _, shared: without_segment(shared, -2), "has a gap"),
    "tail": (lambda _, shared: without_segment(shared, -1), "has a gap"),
    "segment": (lambda _, shared: damaged(segments(shared)[-1]), "binlog.z"),
    "backup": (lambda _, shared: damaged(next(shared.glob("mariadb/DB/backup/*/*.z"))), "xbstream.z"),
    "passphrase": (lambda database, _: wrong_passphrase(database), "is wrong"),
}


@pytest.mark.parametrize("kind", DAMAGES)
def test_the_next_scheduled_test_reports_damage(database, shared, kind):
    damage, reason = DAMAGES[kind]
    with damage(database, shared):
        before = stored(shared)
        result = next_scheduled(database.lab[1], "DB")
        assert before == stored(shared)

    assert reason in result["reason"]
    assert not list((shared / "scratch").iterdir())


def test_a_false_query_fails_the_test(database, shared):
    database.command("replica", "setup-restore-tests", "DB", "--query", "SELECT COUNT(*) > 2 FROM numbers")

    assert "returned false" in database.lab[1].cluster("replica", "test-restore", "DB", timeout_s=120).stderr
