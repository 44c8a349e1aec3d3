"""Point-in-time recovery. The tests share one database, and build on each other."""

import shutil
from concurrent.futures import ThreadPoolExecutor

import pytest

from cluster_cli.lab.lab import NETWORK, eventually
from tests.lab.commit_client import as_postgres
from tests.lab.replicated_database import LOG, MOUNT_POINT
from tests.postgresql.backup_site import needs_pgbackrest, running_site
from tests.postgresql.interruptions import run_one_step

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.xdist_group("restore"), needs_pgbackrest]
ROWS = "select string_agg(n::text, '' order by n) from digits"


@pytest.fixture(scope="module")
def site(directory):
    """The rows 1 and 2 are before a switchover and the second backup, and row 3 is after both."""
    with running_site(directory) as site:
        for node in site.lab.nodes:
            as_postgres(node, "mkdir", f"{MOUNT_POINT}/space")
        site.sql(f"create tablespace space location '{MOUNT_POINT}/space'")
        site.sql("create table digits (n int) tablespace space")
        site.do(
            "setup-backups",
            "--unencrypted",
            "--repository",
            site.repository,
            "--full",
            "never",
            "--incremental",
            "never",
        )
        site.after_1 = insert(site, 1)
        site.xid_2 = site.sql("insert into digits values (2) returning txid_current()")
        site.wait_in_sync(*site.lab.nodes)
        site.move(site.primary)
        site.do("backup")
        site.after_3 = insert(site, 3)
        site.wait_in_sync(*site.lab.nodes)
        yield site


def insert(site, number):
    """Commit a row, and return a later time."""
    site.sql(f"insert into digits values ({number})")
    return site.sql("set timezone = 'Asia/Kolkata'; select clock_timestamp()")


def assert_everywhere(site, rows):
    assert rows == site.sql(ROWS)
    site.wait_in_sync(*site.lab.nodes)
    eventually(lambda: all(site.query(each, ROWS) == rows for each in site.lab.nodes), f"all replicas have {rows}")


def stop(site):
    for group in ("SQL", "SQL Replicas"):
        site.command("group", group, "/offline", "/wait:60")


def test_a_copy_shares_neither_archive_nor_tablespaces(site):
    group = "--into", "COPY", "--address", f"{NETWORK}.202/24", "--port", 5433, "--folder"
    copy = {"node": site.lab[1], "directory": f"{MOUNT_POINT}/copy", "port": 5433}
    histories = set(site.repository.rglob("*.history"))
    assert "in use or not empty" in site.refusal("restore", "--latest", *group, MOUNT_POINT)

    site.do("restore", "--xid", site.xid_2, "--exclusive", "--node", "NODE1", *group, copy["directory"])

    assert "19" == site.sql(f"insert into digits values (9); checkpoint; {ROWS}", **copy)
    assert "off" == site.sql("show archive_mode", **copy)
    assert histories == set(site.repository.rglob("*.history"))
    same = "--repository", site.repository, "--stanza", "SQL", "--force"
    assert "archives into that stanza" in site.refusal("setup-backups", "--unencrypted", *same, group="COPY")
    assert "already has a database" in site.refusal("restore", "--latest", "--into", "COPY")
    for name in ("COPY", "COPY Replicas"):
        site.run("group", "delete", name, "--force")
    assert_everywhere(site, "123")


def test_a_refused_restore_leaves_the_database_running(site):
    started = site.sql("select pg_postmaster_start_time()")

    assert "discards all commits after" in site.refusal("restore", "--time", site.after_1)
    assert "oldest backup" in site.refusal("restore", "--time", "2001-01-01 00:00Z", "--force")
    assert "not reached" in site.refusal("restore", "--lsn", "FF/0", "--force")
    assert "no restore point 'typo'" in site.refusal("restore", "--name", "typo", "--force")
    newest = max(site.repository.glob("archive/*/*/*.history"))
    foreign = shutil.copy(newest, newest.with_name("000000FF.history"))
    shutil.chown(foreign, "postgres")
    assert "timeline 255 from another server" in site.refusal("restore", "--latest", "--force")
    foreign.unlink()

    assert started == site.sql("select pg_postmaster_start_time()")
    assert [] == site.do("kept")


@pytest.mark.parametrize("repair", ["reinit", "rewind"])
def test_a_replica_that_was_promoted_by_hand_archives_nothing(site, repair):
    node = next(each for each in site.lab.nodes if each is not site.primary)
    site.sql("select pg_promote()", node)
    stray = site.sql("select pg_walfile_name(pg_switch_wal()) from pg_logical_emit_message(false, '', '')", node)[:8]
    failures = "select failed_count > 0 from pg_stat_archiver"
    eventually(lambda: site.sql(failures, node) == "t", "its archiver is refused", timeout_s=60)

    if repair == "reinit":
        site.do("reinit", node.name, "--force")
    else:
        site.run("group", "stop", "SQL Replicas", "--node", node.name, "--force", "--wait")
        as_postgres(node, "touch", f"{MOUNT_POINT}/data/standby.signal")
        site.run("group", "start", "SQL Replicas", "--wait")

    assert_everywhere(site, "123")
    assert not [*node.directory.glob("sql/unarchived/0*"), *site.repository.rglob(f"{stray}*")]


def test_a_linked_data_directory_is_not_replaced_by_a_command(site):
    node = next(each for each in site.lab.nodes if each is not site.primary)
    data = node.directory / "sql/data"
    site.run("group", "stop", "SQL Replicas", "--node", node.name, "--force", "--wait")
    real = data.rename(data.with_name("elsewhere"))
    data.symlink_to(real.name)
    try:
        assert "is a symbolic link" in site.refusal("reinit", node.name, "--force")
        assert "is a symbolic link" in site.refusal("restore", "--latest", "--force")
    finally:
        data.unlink()
        real.rename(data)
    site.run("group", "start", "SQL Replicas", "--wait")
    assert_everywhere(site, "123")


def test_restore_before_a_switchover_then_into_the_abandoned_branch_then_undo(site):
    first = site.do("restore", "--time", site.after_1, "--force")
    insert(site, 4)
    assert_everywhere(site, "14")

    site.do("restore", "--time", site.after_3, "--force")
    assert_everywhere(site, "123")

    undone = site.do("restore", "--undo", "--force")
    assert_everywhere(site, "14")
    site.do("discard", first["kept"], "--force")
    assert [undone["kept"]] * 3 == [each["label"] for each in site.do("kept") if each["version"]]
    assert not list(site.lab[1].directory.glob(f"sql/*{first['kept']}*"))


def test_a_restore_continues_after_a_crash_of_its_node(site):
    site.sql("select pg_create_restore_point('it''s 100% \\ fine')")
    rows, node = site.sql(ROWS), site.lab[3]
    insert(site, 5)
    with ThreadPoolExecutor() as pool:
        restore = pool.submit(site.do, "restore", "--name", "it's 100% \\ fine", "--node", node.name, "--force")
        eventually(lambda: list(node.directory.glob("sql/data.before-restore-*")), "the exchange", timeout_s=90)
        node.crash()
        eventually(lambda: "cluster operation wait" in str(site.do("status")["problems"]), "a problem", timeout_s=30)
        site.boot(node)
        assert node.name == restore.result()["node"]

    assert "operation-unfinished" not in str(site.do("status")["problems"])
    assert_everywhere(site, rows)


def test_a_restore_that_a_killed_client_has_left_is_cancelled_or_continued(site):
    rows, target = site.sql(ROWS), ("--lsn", site.sql("select pg_current_wal_insert_lsn()"))
    insert(site, 5)
    assert run_one_step(site.lab[1], "restore", "SQL", *target, "--force")
    assert "was interrupted" in str(site.do("status")["problems"])

    assert site.do("restore", "--undo")["cancelled"]
    assert_everywhere(site, f"{rows}5")

    assert run_one_step(site.lab[1], "restore", "SQL", *target, "--force", phases=2)
    assert site.do("restore", *target, "--force")["resumed"]
    assert_everywhere(site, rows)


def test_latest_after_the_loss_of_all_data_while_a_node_is_down(site):
    insert(site, 6)
    rows, label = site.sql(ROWS), site.do("kept")[0]["label"]
    stop(site)
    site.lab[3].crash()
    for node in site.lab.nodes[:2]:
        for name in ("data", "space"):
            shutil.rmtree(node.directory / "sql" / name)
    eventually(lambda: "Down" in site.command("node", "NODE3"), "NODE3 is down", timeout_s=30)
    assert "last good copy" in site.refusal("discard", label, "--force")

    assert "NODE3 is down" in site.run("postgresql", "restore", "SQL", "--latest", "--force")

    site.boot(site.lab[3])
    assert_everywhere(site, rows)


def test_a_restore_by_hand_is_recognised(site):
    site.do("backup")
    target, rows = insert(site, 7), site.sql(ROWS)
    insert(site, 8)
    label = site.do("backups")["backups"][-1]["label"]
    stop(site)
    options = "--delta", f"--set={label}", "--type=time", f"--target={target}", "--target-action=promote"
    as_postgres(
        site.lab[1], "pgbackrest", f"--config={MOUNT_POINT}/pgbackrest.conf", "--stanza=SQL", *options, "restore"
    )

    site.command("group", "SQL Replicas", "/online", "/wait:60")
    site.run("group", "start", "SQL", "--on", "NODE1", "--no-wait", "--force")
    eventually(
        lambda: "restored backup" in site.lab[1].cluster("res", "SQL Primary").stderr,
        "the promotion waits",
        timeout_s=30,
    )
    site.command("res", "SQL Primary", "/forceleader:NODE1", "/yes")

    assert_everywhere(site, rows)


def test_a_delayed_replica_keeps_its_data_and_is_built_again(site):
    site.command("group", "SQL", "/moveto:NODE1", "/wait:60")
    site.do("configure-node", "NODE3", "--delay", "1h", "--force")
    rows, lsn = site.sql(ROWS), site.sql("select pg_current_wal_insert_lsn()")
    insert(site, 0)
    assert "may be promoted" in site.refusal("restore", "--lsn", lsn, "--node", "NODE3", "--force")

    kept = site.do("restore", "--lsn", lsn, "--force")["kept"]

    assert rows == site.sql(ROWS)
    streaming = "select count(*) from pg_stat_replication where state = 'streaming' and application_name ~ 'NODE3'"
    eventually(lambda: site.query(site.lab[3], "select 1") == site.sql(streaming) == "1", "NODE3 follows", timeout_s=60)
    assert f"{MOUNT_POINT}/data.{kept}" in site.run("postgresql", "kept", "SQL")
    assert (site.lab[3].directory / f"sql/data.{kept}/PG_VERSION").exists()


def test_a_new_group_continues_the_archive_after_everything_else_is_lost(site):
    insert(site, 9)
    rows, timeline = site.sql(ROWS), site.do("backups")["timeline"]
    stop(site)
    for name in ("SQL", "SQL Replicas"):
        site.run("group", "delete", name, "--force")
    for node in site.lab.nodes:
        node.run("find", MOUNT_POINT, "-mindepth", "1", "-delete")
    values = f"address={site.address}/24", f"folder={MOUNT_POINT}", "new=0"
    site.run("group", "create", "SQL", "--template", "postgresql-ha", *values, LOG)

    site.do("restore", "--latest", "--repository", site.repository)

    assert_everywhere(site, rows)
    assert "has WAL already" in site.refusal("setup-backups", "--unencrypted", "--repository", site.repository)
    assert (
        site.do("setup-backups", "--unencrypted", "--repository", site.repository, "--force")["backup"]["timeline"]
        > timeline
    )
