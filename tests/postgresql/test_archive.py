"""WAL archiving with a plain archive_command, which refuses a file that the archive has already."""

import pytest

from cluster_cli.lab.lab import Lab
from tests.lab.replicated_database import MOUNT_POINT, Database
from tests.postgresql.support import await_result, fill_segments, roles, run, shared_directory, shell, sql
from tests.waiting import wait_until


@pytest.fixture(scope="module")
def database(directory):
    with Lab(directory=directory) as lab:
        database = Database(lab)
        database.archive = archive = shared_directory(lab, "archive")
        (archive / "push").write_text(
            f"cd {MOUNT_POINT}/data; while test -e {archive}/hangs; do sleep 0.1; done; test ! -e {archive}/down"
            f" && test ! -e {archive}/$2 && cp $1 {archive}/.$2.$$ && mv {archive}/.$2.$$ {archive}/$2"
        )
        (archive / "get").write_text(f"test ! -e {archive}/slow || sleep 0.5; cp {archive}/$1 $2")
        database.cluster.form("vm")
        commands = f"archive_command=sh {archive}/push %p %f,restore_command=sh {archive}/get %f %p"
        database.create("keep=64", settings=f"archive_mode=on,max_wal_size=16MB,min_wal_size=8MB,{commands}")
        assert sql(lab[1], "show archive_mode") == "on", "settings given before the first start apply to it"
        database.settle()
        yield database


def await_archived(database, names):
    assert names
    wait_until(lambda: all((database.archive / name).exists() for name in names), f"the archive has {names}")


def await_empty_spools(database):
    await_archived(database, fill_segments(database.primary, 1))
    wait_until(lambda: not [*database.lab.directory.glob("*/sql/unarchived/*")], "no WAL waits on any node")


def test_a_switchover_does_not_wait_for_an_archive_that_hangs(database):
    primary, other, _ = roles(database)
    (database.archive / "hangs").touch()
    names = fill_segments(primary, 6)

    run(other, "group", "move", "SQL", other.name, "--timeout", "60")
    assert sql(other, "insert into commits values (1) returning number") == "1"
    database.settle()

    (database.archive / "hangs").unlink()
    await_archived(database, names)
    await_empty_spools(database)


def test_the_backlog_reaches_the_archive_although_two_primaries_are_lost_in_turn(database):
    first = database.primary
    (database.archive / "down").touch()
    names = fill_segments(first, 4)
    sql(first, "insert into commits values (2)")
    first.crash()
    second = database.primary
    first.boot()
    database.mount(first)
    shell(first, f"rm -r {MOUNT_POINT}/data")
    database.start(first)
    database.settle()
    (third,) = set(database.lab.nodes) - {first, second}
    names += fill_segments(second, 2)
    run(third, "group", "move", "SQL", third.name, "--wait")
    second.crash()

    (database.archive / "down").unlink()
    await_archived(database, [*names, f"{names[-1][:8]}.history"])
    database.boot(second)
    database.settle()
    await_empty_spools(database)


def test_a_replica_catches_up_from_a_slow_archive_without_a_base_backup(database):
    primary, replica, _ = roles(database)
    run(primary, "group", "stop", "SQL Replicas", "--node", replica.name, "--force", "--wait")
    shell(replica, f"install -o postgres /dev/null {MOUNT_POINT}/data/only-here")
    names = fill_segments(primary, 24)
    await_archived(database, names)
    sql(primary, "checkpoint", "insert into commits values (3)")
    assert names[0] not in sql(primary, "select name from pg_ls_waldir()")
    (database.archive / "slow").touch()

    run(primary, "group", "start", "SQL Replicas", "--wait")

    await_result(replica, "select count(*) from commits where number = 3", "1")
    database.settle()
    assert "only-here" in shell(replica, f"ls {MOUNT_POINT}/data")
