"""A database with unusual storage settings, and data that use them, in a clone, a rewind, a backup and a restore.

The other tests have the settings of a new database: checksums, 4 MB segments and UTF-8.
"""

import contextlib

import pytest

from cluster_cli.lab.lab import NETWORK, Lab, WaitTimeout
from tests.lab.commit_client import PROGRAMS, as_postgres
from tests.lab.replicated_database import MOUNT_POINT, Database
from tests.postgresql.backup_site import needs_pgbackrest
from tests.postgresql.support import diverge, kept, run, serving, shared_directory, shell, sql
from tests.waiting import wait_until

pytestmark = [
    needs_pgbackrest,
    pytest.mark.skipif(not (PROGRAMS.parent / "lib/pg_cron.so").exists(), reason="needs pg_cron"),
]

DATA, TABLESPACE, WAL = (f"{MOUNT_POINT}/{name}" for name in ("data", "far=away", "wal"))
INITDB = ("--wal-segsize=32", "--encoding=LATIN1", "--locale=C", "--allow-group-access", f"--waldir={WAL}", "--no-sync")
SETTINGS = """
wal_compression = zstd
default_toast_compression = lz4
track_commit_timestamp = on
wal_level = logical
max_prepared_transactions = 2
wal_recycle = off
temp_tablespaces = far
shared_preload_libraries = pg_cron
"""
DATABASES = {
    "postgres": "",
    "icu": "encoding UTF8 locale_provider icu icu_locale 'de-u-co-phonebk' locale 'C.UTF-8' tablespace far",
    "japanese": "encoding EUC_JP",
    "bytes": "encoding SQL_ASCII",
}
FILL = """
create table "größe" (id serial primary key, word text unique, long text, old text compression pglz);
create index on "größe" using hash (word); create index on "größe" using brin (id);
create index on "größe" using gin (to_tsvector('simple', word));
select from lo_from_bytea(4711, 'large'); create extension amcheck
"""
WRITE = """
insert into "größe" (word, long, old)
select 'ä' || nextval('"größe_id_seq"'), repeat(md5(n::text), 999), repeat('ö', 9999) from generate_series(1, 50) n
"""
READ = """
select md5(string_agg(concat(t, pg_xact_commit_timestamp(xmin)), '' order by word)), count(*), lo_get(4711),
       min(pg_column_compression(long)), min(pg_column_compression(old)),
       bt_index_check('"größe_word_key"', true)::text
from "größe" t
"""


def everywhere(node, query, **place):
    """Run a query in each database."""
    return [sql(node, "set client_encoding = utf8", query, database=name, **place) for name in DATABASES]


def await_contents(node, expected, **place):
    with contextlib.suppress(WaitTimeout):
        wait_until(lambda: everywhere(node, READ, **place) == expected, limit_s=30)
    assert expected == everywhere(node, READ, **place)


@pytest.fixture
def database(directory):
    with Lab(directory=directory) as lab:
        database = Database(lab)
        database.cluster.form("vm")
        for node in lab.nodes:
            shell(node, f"chown postgres {MOUNT_POINT}; install -d -o postgres {TABLESPACE}")
        as_postgres(lab[1], f"{PROGRAMS}/initdb", "-D", DATA, *INITDB)
        single = f"{PROGRAMS}/postgres --single -F -D {DATA} postgres"
        as_postgres(lab[1], "sh", "-c", f"echo \"create tablespace far location '{TABLESPACE}'\" | {single}")
        shell(lab[1], f"echo '{SETTINGS}' >> {DATA}/postgresql.conf")
        database.create(settings="shared_preload_libraries=pg_cron", WalFolder=WAL)
        database.settle()
        yield database


def test_the_data_survive_a_clone_a_rewind_and_a_restore(database):
    first = database.lab[1]
    for name, options in DATABASES.items():
        assert not options or not sql(first, f"create database {name} template template0 {options}")
    assert not any(everywhere(first, f"set default_tablespace = far; {FILL}; {WRITE}"))
    assert not sql(first, "set client_encoding = utf8", 'create database "größe"')
    assert not sql(first, r"do $$ begin execute E'create table men\xfc ()'; end $$", database="bytes")
    assert not sql(first, "begin; create table prepared (); prepare transaction 'open'")
    repository = shared_directory(database.lab, "repository")
    run(first, "postgresql", "setup-backups", "SQL", "--unencrypted", "--repository", str(repository), "--force")
    database.settle()
    assert not any(everywhere(database.primary, WRITE))
    expected = everywhere(database.primary, READ)
    assert all(contents.endswith("|100|\\x6c61726765|lz4|pglz|") for contents in expected), expected

    replica = next(node for node in database.lab.nodes if node is not database.primary)
    for source in ("primary", "backup"):
        run(first, "resource", "set", "SQL Replica", f"CloneFrom={source}")
        run(first, "postgresql", "reinit", "SQL", replica.name, "--force")
        await_contents(replica, expected)
    assert "replaced by the newest backup" in run(first, "events")
    database.settle()

    inode = shell(database.primary, f"stat -c%i {DATA}")
    former = diverge(database, "set client_encoding = utf8", WRITE)
    database.settle()
    await_contents(former, expected)
    assert shell(former, f"readlink {DATA}/pg_wal {DATA}/pg_tblspc/*").split() == [WAL, TABLESPACE]
    assert inode == shell(former, f"stat -c%i {DATA}")
    assert_discarded_rows_can_be_read(former)

    assert "passed" in run(first, "replica", "test-restore", "SQL")
    assert_copy_has_the_data_and_runs_no_jobs(database, expected)


def assert_discarded_rows_can_be_read(node):
    """Replay the kept WAL on a backup, as the manual describes."""
    (wal,) = kept(node)
    timeline = int(shell(node, f"ls {wal['path']}/pg_wal | grep -v history | tail -1")[:8], 16)
    copy, pgbackrest = f"{MOUNT_POINT}/copy", ("pgbackrest", f"--config={MOUNT_POINT}/pgbackrest.conf", "--stanza=SQL")
    options = f"--pg1-path={copy}", f"--tablespace-map-all={copy}-tablespaces", f"--target-timeline={timeline}"
    as_postgres(node, *pgbackrest, "restore", "--type=standby", *options)
    as_postgres(node, "sh", "-c", f"cp {wal['path']}/pg_wal/* {copy}/pg_wal")
    with serving(node, copy, "") as place:
        wait_until(lambda: "|150|" in everywhere(node, READ, **place)[0], "the kept WAL is replayed", limit_s=60)


def assert_copy_has_the_data_and_runs_no_jobs(database, expected):
    primary, place = database.primary, {"directory": f"{MOUNT_POINT}/COPY", "port": 5433}
    schedulers = "select count(*) from pg_stat_activity where backend_type like 'pg_cron%'"
    assert not sql(primary, "create extension pg_cron; select from cron.schedule('* * * * *', 'select 1')")
    assert sql(primary, schedulers) == "1"
    target = "--address", f"{NETWORK}.202/24", "--port", "5433", "--folder", place["directory"], "--node", primary.name

    run(primary, "postgresql", "restore", "SQL", "--latest", "--into", "COPY", *target)

    await_contents(primary, expected, **place)
    assert not sql(primary, "commit prepared 'open'", "table prepared", **place)
    assert sql(primary, "select count(*) from cron.job", schedulers, **place).split() == ["1", "0"]
