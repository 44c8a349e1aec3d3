"""A recovery beside a running server, with the real pgBackRest and without a cluster."""

import contextlib
import shutil
import tempfile
from pathlib import Path

import pytest

from clussvc.model.errors import ClusterError
from clussvc.plugin.replica_admin.restore_tests import scratch
from clussvc.resources.types.postgresql.backup import examination, pgbackrest, staging
from clussvc.resources.types.postgresql.jobs import backup, restore
from clussvc.resources.types.postgresql.jobs.job import Job
from clussvc.resources.types.postgresql.replica import PostgreSQLReplica
from clussvc.resources.types.postgresql.server import data_sets
from clussvc.resources.types.postgresql.server.conf_files import conf_text
from tests.postgresql.backup_site import needs_pgbackrest
from tests.postgresql.restore.damage import contents, damaged

pytestmark = [
    pytest.mark.suite("adapters"),
    pytest.mark.root,
    pytest.mark.slow,
    pytest.mark.xdist_group("staging"),
    needs_pgbackrest,
]


def run(context, program, *arguments):
    done = context.run([context.programs / program, "-D", context.layout.data, *arguments])
    assert not done.status, done.output


def sql(context, *statements):
    with context.layout.connect(60) as session:
        return [session.query(each) for each in statements][-1]


@pytest.fixture(scope="module")
def context():
    """A server with a WAL directory. Since its backup, it has dropped a tablespace and raised a limit."""
    with tempfile.TemporaryDirectory(prefix="clussvc-staging-") as directory:
        values = {"Folder": directory, "Port": 5432, "User": "postgres", "ProgramFolder": "", "BackupStanza": "SQL"}
        values["BackupOptions"] = (f"repo1-path={directory}/repository", "job-retry=0")
        context = Job(node="NODE1", values=values, other_values=values, progress=lambda _: None)
        layout, log = context.layout, f"--log={directory}/log"
        for name in ("", "dropped", "created", pgbackrest.STATE):
            data_sets.make_directory(layout, layout.directory / name)
        layout.write(pgbackrest.CONFIG, pgbackrest.config_text(values))
        run(context, "initdb", "--no-sync", "--data-checksums", "--wal-segsize=1", f"--waldir={directory}/wal")
        settings = ["listen_addresses=", f"unix_socket_directories={directory}", "fsync=off", "archive_mode=on"]
        layout.write(
            "data/postgresql.conf",
            conf_text(None, [*settings, f"archive_command={pgbackrest.archive_command(values)}"]),
        )
        run(context, "pg_ctl", log, "start")
        try:
            backup.create_stanza(context, {})
            sql(context, f"create tablespace dropped location '{directory}/dropped'")
            backup.take(context, "full")
            sql(context, "drop tablespace dropped")
            run(context, "pg_ctl", log, "--options=-c max_connections=150", "restart")
            for _ in range(2):
                backup.archive_now(context)
            yield context
        finally:
            run(context, "pg_ctl", "--mode=immediate", "stop")


def latest(context):
    return restore.stage(context, {"kind": "latest"}, {}, is_copy=False)


def segments(context):
    return sorted(context.layout.directory.glob("repository/archive/SQL/*/*/*.lz4"))


@contextlib.contextmanager
def mode(path: Path, bits: int):
    before = path.stat().st_mode
    path.chmod(bits)
    try:
        yield
    finally:
        path.chmod(before)


def test_an_unreadable_repository_is_not_taken_for_an_empty_one(context):
    with mode(context.layout.directory / "repository", 0), pytest.raises(ClusterError, match="Permission denied"):
        latest(context)


def test_a_wrong_passphrase_is_named(context):
    with pytest.raises(ClusterError, match="repo1-cipher-pass is wrong"):
        backup.check_setup(context, {"BackupSecrets": ["repo1-cipher-type=aes-256-cbc", "repo1-cipher-pass=x"]})


def test_a_restore_needs_room(context, monkeypatch):
    monkeypatch.setattr(staging, "RESERVE_BYTES", shutil.disk_usage(context.layout.data).total)

    with pytest.raises(ClusterError, match="MiB are free"):
        restore.stage(context, {"kind": "name", "value": "x"}, {}, is_copy=False)


def test_a_gap_is_not_taken_for_the_end_of_the_archive(context):
    missing = segments(context)[-2]
    hidden = missing.rename(context.layout.directory / "hidden")
    try:
        with pytest.raises(ClusterError, match="has a gap"):
            latest(context)
    finally:
        hidden.rename(missing)

    assert [] == list(context.layout.directory.glob("*restore*"))


def test_a_replay_continues_after_the_archive_has_failed(context):
    directory = context.layout.directory
    with mode(segments(context)[-1], 0), pytest.raises(ClusterError, match="cannot be used"):
        latest(context)
    (directory / "data.restore/same").touch()

    assert latest(context)["last_commit"]
    assert (directory / "data.restore/same").exists()
    assert [directory / "wal.clussvc-restore"] == list(data_sets.links_in(directory / "data.restore").values())


def test_a_time_just_before_drop_database_is_refused_with_a_target_that_works(context):
    ((oid,),) = sql(context, "create database shop", "select oid from pg_database where datname = 'shop'")
    ((before,),) = sql(context, "select pg_switch_wal()", "select now()")
    sql(context, "drop database shop")
    backup.archive_now(context)

    with pytest.raises(ClusterError, match="already destroyed shop") as refused:
        restore.stage(context, {"kind": "time", "value": before}, {}, is_copy=False)
    lsn = refused.value.message.partition("--lsn ")[2].partition(",")[0]
    restore.stage(context, {"kind": "lsn", "value": lsn}, {}, is_copy=False)

    assert (context.layout.directory / f"data.restore/base/{oid}/PG_VERSION").exists()


def test_a_replay_never_writes_to_a_tablespace_of_the_running_server(context):
    location = context.layout.directory / "created"
    table = "create table public.t tablespace created as select 1"
    sql(context, f"create tablespace created location '{location}'", table, "checkpoint")
    backup.archive_now(context)
    before = {each: each.stat().st_mtime_ns for each in location.rglob("*")}

    with pytest.raises(ClusterError, match="a tablespace was created"):
        latest(context)

    assert before == {each: each.stat().st_mtime_ns for each in location.rglob("*")}


def restore_test(context, **values):
    job = scratch.ScratchJob(values=context.values | values, progress=lambda _: None)
    return scratch.run_test(PostgreSQLReplica, job, PostgreSQLReplica.archived_position(job))


def test_a_restore_test_has_its_own_tablespaces_and_finds_a_damaged_page(context):
    location = data_sets.make_directory(context.layout, context.layout.directory / "tested")
    sql(context, f"create tablespace tested location '{location}'", "create unlogged table public.u as select 1")
    table = "create table public.v tablespace tested as select 1"
    ((name,),) = sql(context, table, "checkpoint", "select pg_relation_filepath('public.v')")
    with damaged(context.layout.data / name):
        backup.take(context, "full")
    before = contents(location)

    assert "public.v of postgres cannot be read" in restore_test(context).reason
    assert before == contents(location)


def test_a_restore_test_finds_damage_in_an_uncompressed_last_segment(context):
    config = pgbackrest.config_text(context.values).replace("compress-type=lz4", "compress-type=none")
    context.layout.write(pgbackrest.CONFIG, config)
    backup.take(context, "full")
    sql(context, "create table public.w as select 'needle'")
    backup.archive_now(context)
    last = Path(max(context.layout.directory.glob("repository/archive/SQL/*/*/*-*")))

    with damaged(last, last.read_bytes().index(b"needle")):
        assert "is damaged" in restore_test(context).reason


@pytest.mark.parametrize("read_all_version", [14, 99])
def test_a_restore_test_reads_everything_but_runs_no_function_as_superuser(context, monkeypatch, read_all_version):
    monkeypatch.setattr(examination, "READ_ALL_VERSION", read_all_version)
    function = "create or replace function public.f() returns int immutable language plpgsql as $$ begin {} end $$"
    checking = "assert not (select rolsuper from pg_roles where rolname = session_user); return 1;"
    backup.take(context, "full")
    sql(
        context,
        "drop table if exists public.x; create table public.x as select 1 as n",
        "alter table public.x enable row level security; revoke connect on database postgres from public",
        function.format("return 1;"),
        "create index on public.x ((n + public.f()))",
        function.format(checking),
    )
    backup.archive_now(context)

    assert not restore_test(context, RestoreTestQuery="select n = f() and pg_is_in_recovery() from x").reason


def test_a_restore_test_examines_the_commits_after_a_promotion(context):
    backup.take(context, "full")
    context.layout.write("data/standby.signal", "")
    run(context, "pg_ctl", f"--log={context.layout.directory}/log", "--options=-c max_connections=160", "restart")
    run(context, "pg_ctl", "promote")
    sql(context, "create table public.y as select 1 as n")
    backup.archive_now(context)

    assert not restore_test(context, RestoreTestQuery="select n from y").reason
