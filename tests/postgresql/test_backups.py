"""Setting up, scheduling and turning off backups. The tests share one database, and build on each other."""

import pytest

from cluster_cli.lab.lab import eventually
from tests.lab.commit_client import PROGRAMS, as_postgres
from tests.lab.replicated_database import MOUNT_POINT
from tests.postgresql.backup_site import needs_pgbackrest, running_site

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.xdist_group("backups"), needs_pgbackrest]
KEY = 'a key, with="quotes" #1'


@pytest.fixture(scope="module")
def site(directory):
    with running_site(directory) as made:
        yield made


def warnings(site):
    return site.lab[1].cluster("res", "SQL Replica").stderr


def test_an_unusable_repository_changes_nothing(site):
    other, foreign = site.shared / "other", site.shared / "foreign"
    as_postgres(site.lab[1], f"{PROGRAMS}/initdb", "--no-sync", str(other))
    options = f"--repo1-path={foreign}", f"--pg1-path={other}", f"--lock-path={other}", "--log-level-file=off"
    as_postgres(site.lab[1], "pgbackrest", "--no-config", "--stanza=SQL", *options, "--no-online", "stanza-create")

    assert "belongs to another database" in site.refusal(
        "setup-backups", "--unencrypted", "--repository", foreign, "--force"
    )
    assert "Mount the same storage" in site.refusal(
        "setup-backups", "--unencrypted", "--repository", f"{MOUNT_POINT}/local"
    )
    assert "option 'colour'" in site.refusal(
        "setup-backups", "--unencrypted", "--repository", site.repository, "--option", "colour=y"
    )
    assert "no backups configured" in site.refusal("backup")


def test_one_command_archives_and_backs_up(site):
    (site.shared / "key").write_text(f"{KEY}\n")
    assert "or choose --unencrypted" in site.refusal("setup-backups", "--repository", site.repository, "--force")
    secret = "--secret-file", f"repo1-cipher-pass={site.shared}/key"
    assert site.do("setup-backups", "--unencrypted", "--repository", site.repository, "--dry-run")["switchover"]
    assert not site.repository.exists()

    taken = site.do("setup-backups", "--repository", site.repository, "--keep", 1, "--option", "job-retry=0", *secret)[
        "backup"
    ]

    assert site.lab[2] is site.primary
    assert [(taken["label"], "full")] == [(each["label"], each["type"]) for each in site.do("backups")["backups"]]
    assert "Recovery window" in site.run("postgresql", "backups", "SQL")
    assert f"={KEY}\n" in (site.lab[3].directory / "sql/pgbackrest.conf").read_text()
    assert "" == site.sql("show restore_command")


def test_the_status_shows_the_last_backup_and_the_backlog(site):
    eventually(lambda: site.do("status")["last_backup_s"], "the status has the last backup")
    site.repository.chmod(0)
    try:
        site.sql("select pg_logical_emit_message(false, 'test', 'x'), pg_switch_wal()")
        eventually(lambda: site.do("status")["archive_backlog"], "the status has a backlog")
    finally:
        site.repository.chmod(0o750)
    site.sql("select pg_logical_emit_message(false, 'test', 'x'), pg_switch_wal()")
    eventually(lambda: site.do("status")["archive_backlog"] == 0, "the backlog is archived", timeout_s=90)


def test_export_has_the_options_without_the_secrets(site):
    path = site.shared / "cluster.yaml"
    site.run(f"/export:{path}")
    assert "Nothing needs to be changed" in site.lab[1].cluster(f"/apply:{path}").stdout

    assert "repo1-retention-full=1" in path.read_text()
    assert all("a key" not in each.read_text() for each in (path, *(node.log for node in site.lab.nodes)))
    assert "incr" == site.do("backup")["type"]


def test_a_failed_backup_is_reported_and_made_up(site):
    before = {each["label"] for each in site.do("backups")["backups"]}
    (site.repository / "backup/SQL").chmod(0o500)
    site.command("res", "SQL Replica", "/priv", "BackupFullSchedule=every 5s")
    eventually(lambda: "full backup failed" in warnings(site), "the failure shows", timeout_s=30)
    assert before == {each["label"] for each in site.do("backups")["backups"]}

    (site.repository / "backup/SQL").chmod(0o750)

    eventually(lambda: "backup failed" not in warnings(site), "the warning ends", timeout_s=60)
    site.command("res", "SQL Replica", "/priv", "BackupFullSchedule=@yearly")
    assert not before & {each["label"] for each in site.do("backups")["backups"]}, "the old backups have expired"


def test_a_backup_follows_a_new_tablespace(site):
    for node in site.lab.nodes:
        as_postgres(node, "mkdir", f"{MOUNT_POINT}/space")
    site.sql(f"create tablespace space location '{MOUNT_POINT}/space'")

    eventually(lambda: list(site.repository.glob("backup/SQL/*I/backup.manifest")), "a backup follows", timeout_s=60)


def test_the_next_primary_repeats_an_interrupted_command(site):
    runs, hold = site.shared / "runs", site.shared / "hold"
    command = f"echo $CLUSSVC_BACKUP_TYPE >>{runs}; if rm {hold}; then sleep 600; fi; psql -c 'select 1'"
    hooks = (
        "--command",
        command,
        "--archive-command",
        f"cp %p {site.shared}/%f",
        "--full=@yearly",
        "--incremental=@yearly",
    )
    assert "no more WAL" in site.refusal("setup-backups", *hooks)
    first_s = site.do("setup-backups", *hooks, "--force")["backup"]["stop_s"]
    assert list(site.shared.glob("0000*"))
    site.wait_in_sync(*site.lab.nodes)
    former = site.primary
    hold.touch()
    site.command("res", "SQL Replica", "/priv", "BackupIncrementalSchedule=every 2s")
    eventually(lambda: not hold.exists(), "a backup has started", timeout_s=30)

    site.move(former)

    eventually(lambda: site.do("backups")["last_backup_s"] > first_s, "a backup has finished", timeout_s=60)
    assert ["full", "incr", "incr"] == runs.read_text().split()[:3]
    eventually(lambda: all("600" not in each.argv for each in former.processes()), "the first one was stopped")


def test_wal_does_not_pile_up_after_backups_are_turned_off(site):
    assert "--force" in site.refusal("setup-backups", "--off")
    site.do("setup-backups", "--off", "--force")

    eventually(lambda: site.sql("show archive_command") == "true", "the primary drops its WAL", timeout_s=30)
    assert (site.repository / "backup/SQL/latest").exists()
