"""Scheduled restore tests report each kind of damage. The tests share one database."""

import contextlib
import json
import os
import signal
import time

import pytest

from cluster_cli.lab.lab import eventually
from tests.postgresql.backup_site import needs_pgbackrest, running_site
from tests.postgresql.restore.damage import contents, damaged, missing, next_scheduled, status_of

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.xdist_group("restore-tests"), needs_pgbackrest]
ISOLATED = """pg_is_in_recovery() and current_setting('archive_mode') = 'off'
and current_setting('listen_addresses') = '' and current_setting('primary_conninfo') = ''
and current_setting('max_logical_replication_workers') = '0'""".replace("\n", " ")


@pytest.fixture(scope="module")
def site(directory):
    """An encrypted backup, and three archived segments with one row each."""
    with running_site(directory, 2) as site:
        site.run("resource", "set", "SQL Replica", "Settings=archive_timeout=0")
        (site.shared / "key").write_text("right-passphrase")
        options = "--option", "repo1-cipher-type=aes-256-cbc", "--option", "job-retry=0"
        secret = "--secret-file", f"repo1-cipher-pass={site.shared}/key"
        site.do(
            "setup-backups", "--repository", site.repository, *options, *secret, "--full=never", "--incremental=never"
        )
        site.sql("create table orders (id int)")
        for number in range(3):
            site.written_s = int(time.time())
            site.sql(f"insert into orders values ({number})")
            last = site.sql("select pg_walfile_name(pg_switch_wal())")
        eventually(lambda: site.sql("select last_archived_wal from pg_stat_archiver") == last, "all is archived")
        site.wait_in_sync(*site.lab.nodes)
        yield site


def scratch_data(site):
    return [path for node in site.lab.nodes for path in node.directory.glob("sql/data-restore-test")]


def segments(site):
    return sorted(site.repository.glob("archive/SQL/*/*/*.lz4"))


def problems(site):
    return {one["code"] for one in status_of(site.lab[1], "SQL")["problems"] if "test-restore" in one["next_step"]}


def set_query(site, query):
    site.run("replica", "setup-restore-tests", "SQL", "--query", query)


@contextlib.contextmanager
def wrong_passphrase(site):
    site.command("res", "SQL Replica", "/priv", "BackupSecrets=repo1-cipher-pass=another-passphrase")
    yield
    site.command("res", "SQL Replica", "/priv", "BackupSecrets=repo1-cipher-pass=right-passphrase")


def test_a_test_replays_everything_in_isolation_and_changes_nothing(site):
    assert "0 4 * * *" == status_of(site.lab[1], "SQL")["restore_test"]["schedule"]
    set_query(site, f"select count(*) = 3 and {ISOLATED} from orders")
    before = contents(site.repository)

    result = json.loads(site.run("replica", "test-restore", "SQL", "--output", "json"))

    assert result["node"] != site.primary.name
    assert site.written_s <= result["reached_s"] <= time.time()
    assert before == contents(site.repository)
    assert not scratch_data(site)
    assert "passed at" in site.run("postgresql", "status", "SQL")
    assert "Restore test of SQL: passed" in site.lab[1].cluster("status").stdout


DAMAGES = {
    "gap": (lambda site: missing(segments(site)[-2]), "has a gap"),
    "tail": (lambda site: missing(segments(site)[-1]), "lacks its newest WAL"),
    "segment": (lambda site: damaged(segments(site)[-1]), "lz4"),
    "backup": (lambda site: damaged(next(site.repository.glob("backup/SQL/*F/bundle/1"))), "F of the stanza"),
    "passphrase": (wrong_passphrase, "repo1-cipher-pass is wrong"),
}


@pytest.mark.parametrize("kind", DAMAGES)
def test_the_next_scheduled_test_reports_damage(site, kind):
    damage, reason = DAMAGES[kind]
    with damage(site):
        before = contents(site.repository)
        result = next_scheduled(site.lab[1], "SQL")
        assert before == contents(site.repository)

    assert reason in result["reason"]
    assert not scratch_data(site)


@pytest.mark.covers("restore-test-failed", "restore-test-skipped")
def test_the_problems_last_until_a_test_passes(site):
    set_query(site, "select count(*) > 3 from orders")
    assert "returned false" in site.lab[1].cluster("replica", "test-restore", "SQL", timeout_s=120).stderr

    site.run("replica", "setup-restore-tests", "SQL", "--reset", "query", "--folder", site.shared / "disk")
    assert "was skipped" in site.lab[1].cluster("replica", "test-restore", "SQL", timeout_s=120).stderr
    assert {"restore-test-failed", "restore-test-skipped"} == problems(site)

    (site.shared / "disk").mkdir()
    site.run("replica", "test-restore", "SQL")

    assert not problems(site)
    site.run("replica", "setup-restore-tests", "SQL", "--reset", "folder")


def start_endless_test(site):
    set_query(site, "do $$ begin perform pg_sleep(600); end $$")
    number = json.loads(site.run("replica", "test-restore", "SQL", "--no-wait", "--output", "json"))["number"]
    eventually(lambda: processes(site, "postgres [local] DO"), "the query runs", timeout_s=60)
    assert scratch_data(site)
    return number


def processes(site, word):
    return [one.pid for node in site.lab.nodes for one in node.processes() if word in " ".join(one.argv)]


def test_a_cancelled_test_leaves_nothing(site):
    site.run("operation", "cancel", start_endless_test(site))

    eventually(lambda: not scratch_data(site), "the data are removed", timeout_s=60)
    assert not processes(site, "data-restore-test")
    assert not problems(site)


def test_a_crashed_test_is_repeated_without_its_orphaned_server(site):
    start_endless_test(site)
    before = status_of(site.lab[1], "SQL")["restore_test"]["passed"]
    set_query(site, "select true")
    (job,) = processes(site, "clussvc.service.job_main")

    os.kill(job, signal.SIGKILL)

    eventually(lambda: status_of(site.lab[1], "SQL")["restore_test"]["passed"] != before, "it passes", timeout_s=90)
    assert not scratch_data(site)
    assert not processes(site, "data-restore-test")
