"""Backups and interrupted restores on a single node, which has the only copy of the data."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from cluster_cli.lab.lab import NETWORK, eventually
from tests.lab.replicated_database import MOUNT_POINT
from tests.postgresql.backup_site import needs_pgbackrest, running_site
from tests.postgresql.interruptions import await_operation, begin

pytestmark = [pytest.mark.root, pytest.mark.slow, needs_pgbackrest]


def crash_at(site, pattern, *words):
    """Run a restore, cut the power when a file appears, and let the restore finish after the boot."""
    node = site.lab[1]
    with begin(node, "restore", "SQL", *words, "--force") as command:
        eventually(lambda: list(node.directory.glob(f"sql/{pattern}")), f"{pattern} exists", timeout_s=60)
        node.crash()
        command.kill()
    site.boot(node)
    assert "succeeded" == (row := await_operation(node))["status"], row
    assert "t" == site.sql("select to_regclass('later') is null")


def test_no_crash_loses_the_only_copy(directory):
    with running_site(directory, 1) as site:
        site.do("setup-backups", "--unencrypted", "--repository", site.repository)
        target = "--lsn", site.sql("select pg_current_wal_insert_lsn()")
        site.sql("create table later as select 7")
        copy = "--into", "COPY", "--address", f"{NETWORK}.202/24", "--port", 5433
        assert site.do("restore", *target, *copy, "--dry-run")["backup"]
        assert "COPY" not in site.command("group")

        for pattern in ("data.restore/base", "data.before-restore-*"):
            crash_at(site, pattern, *target)
            site.do("restore", "--undo", "--force")
            assert "7" == site.sql("table later")


def test_latest_drops_no_commit_of_a_running_database(directory):
    with running_site(directory / "latest", 1) as site, ThreadPoolExecutor() as pool:
        site.do("setup-backups", "--unencrypted", "--repository", site.repository)
        files = site.lab[1].directory / "sql"
        refused = pool.submit(site.refusal, "restore", "--latest", "--force")
        eventually((files / "data.restore").exists, "the restore has begun")
        segments = max(site.repository.glob("archive/SQL/*/0*/"))
        segments.chmod(0o500)
        site.sql("create table later as select 7")
        assert "lacks the newest commits" in refused.result()
        segments.chmod(0o750)

        client = site.client()
        try:
            client.wait_for(10, since_s=0)
            site.do("restore", "--latest", "--force")
        finally:
            client.stop()

        assert "7" == site.sql("table later")
        assert not client.lost(site.primary, MOUNT_POINT)
