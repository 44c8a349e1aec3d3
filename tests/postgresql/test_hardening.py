"""Failover, rewinds and backups work whatever grants, limits and defaults the application has set."""

import pytest

from tests.lab.commit_client import PROGRAMS
from tests.lab.replicated_database import MOUNT_POINT
from tests.postgresql.backup_site import needs_pgbackrest, running_site
from tests.waiting import wait_until

HARDENING = """
create role app;
revoke connect on database postgres from public, clussvc;
revoke execute on function pg_read_binary_file(text), pg_control_system() from public, clussvc;
revoke select on all tables in schema pg_catalog from public;
alter role clussvc connection limit 0 valid until '2001-01-01';
alter role clussvc in database postgres set statement_timeout = 1;
alter role clussvc_local set role = app;
alter role all set idle_session_timeout = 500;
alter database postgres connection limit 0;
alter database postgres set default_transaction_read_only = on;
alter role postgres nologin;
alter role clussvc_local nologin;
"""


@pytest.fixture(scope="module")
def site(directory):
    with running_site(directory) as running:
        running.query = query
        wait_until(lambda: query(running.lab[1], "select 1") == "1", "the local role exists")
        yield running


def query(node, text):
    commands = ("-c", "set role none; set idle_session_timeout = 0", "-c", text)
    return node.run(
        f"{PROGRAMS}/psql", "-XAtq", "-h", MOUNT_POINT, *commands, "postgres", "clussvc_local"
    ).stdout.strip()


def output(site, *words):
    return " ".join(site.primary.cluster(*words).stdout.split())


def test_each_setting_that_voids_durability_is_named(site):
    site.sql("alter database postgres set synchronous_commit = off; alter role postgres set synchronous_commit = local")
    change = site.primary.cluster("res", "SQL Replica", "/priv", "Settings=full_page_writes=off")
    assert "damaged pages" in " ".join((change.stdout + change.stderr).split())

    wait_until(lambda: len(site.do("durability")["exceptions"]) == 3, "three settings are named", limit_s=60)
    for words in (("status", "SQL"), ("validate", "SQL"), ("postgresql", "durability", "SQL")):
        shown = output(site, *words)
        assert all(text in shown for text in ("off for DATABASE postgres", "local for ROLE", "full_page_writes")), shown
        assert "loses no acknowledged" not in shown

    site.sql("alter database postgres reset all; alter role postgres reset all")
    site.run("res", "SQL Replica", "/priv", "Settings=full_page_writes=on")
    wait_until(lambda: not site.do("durability")["exceptions"], "the warnings end", limit_s=60)


@needs_pgbackrest
def test_a_hardened_database_is_backed_up_fails_over_and_is_rejoined(site):
    options = ("--option=compress-type=bz2", "--option=exclude=a/", "--option=exclude=b/")
    site.do("setup-backups", "--unencrypted", "--repository", site.repository, *options, "--force")
    site.settle()
    former = site.primary
    assert "exclude=a/\nexclude=b/" in former.run("cat", f"{MOUNT_POINT}/pgbackrest.conf").stdout

    site.sql(HARDENING)
    wait_until(lambda: "not permitted to log in" in output(site, "status"), "status has the answer", limit_s=60)
    site.do("backup", "--type", "full")
    assert site.primary is former

    former.crash()
    site.wait_in_sync(*(node for node in site.lab.nodes if node is not former))
    site.boot(former)
    site.settle()
    site.move(site.primary)
    site.settle()
    assert query(site.primary, "select rolcanlogin from pg_roles where rolname = 'postgres'") == "f"
