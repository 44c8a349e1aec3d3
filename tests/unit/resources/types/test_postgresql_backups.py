"""Backup properties, schedules, and the choice of backup and timeline for a recovery."""

from dataclasses import replace
from datetime import UTC, datetime

import pytest

from clussvc.api.engine.cluster import Failed
from clussvc.model.errors import ClusterError
from clussvc.plugin.replica_admin.backup_schedule import LastBackups, due_times
from clussvc.plugin.replica_admin.operations.repository import utc_time
from clussvc.resources.types.postgresql.backup.catalog import Archive, Backup, Catalog, History
from clussvc.resources.types.postgresql.backup.recovery_plan import Target, plan_recovery
from clussvc.resources.types.postgresql.backup.scheduler import BackupWorker

VALUES = {"BackupStanza": "SQL", "BackupOptions": ("repo1-path=/srv",)}
DAY_S = 86_400


def backup(label, stop_s, timeline, offset):
    details = {"type": "full", "archive": "15-1", "size_bytes": 1, "stored_bytes": 1}
    return Backup(label=label, start_s=stop_s, stop_s=stop_s, timeline=timeline, stop_offset=offset, **details)


# Timeline 2 is from a failover. Timeline 3 is from a restore to before that, and 4 from another failover.
HISTORIES = {
    2: History(text="1\t0/300\tno recovery target specified\n", archived_s=300),
    3: History(text="1\t0/150\tbefore 1970-01-01\n", archived_s=500),
    4: History(text="1\t0/150\tbefore 1970-01-01\n\n3\t0/600\tno recovery target specified\n", archived_s=600),
}
CATALOG = Catalog(
    archives=(Archive(id="15-1", system="7", version="15", last_segment=""),),
    backups=(
        backup("A", 100, 1, 0x100),
        backup("B", 200, 1, 0x200),
        backup("C", 400, 2, 0x400),
        backup("D", 700, 4, 0x700),
    ),
)


def at(unix_s):
    return Target(kind="time", value=datetime.fromtimestamp(unix_s, UTC).isoformat())


@pytest.mark.parametrize(
    ("target", "timeline", "labels"),
    [
        (at(120), 2, "A"),
        (at(200.5), 2, "BA"),
        (at(450), 2, "C"),
        (at(550), 4, "A"),
        (Target(kind="latest"), 4, "D"),
        (Target(kind="latest", timeline=2), 2, "C"),
        (Target(kind="lsn", value="0/450"), 4, "A"),
        (Target(kind="name", value="x"), 4, "DA"),
    ],
)
def test_the_backup_is_on_the_branch_of_the_target(target, timeline, labels):
    plan = plan_recovery(CATALOG, HISTORIES, target, now_s=1000)

    assert (timeline, labels) == (plan.timeline, "".join(each.label for each in plan.backups))


@pytest.mark.parametrize(
    ("target", "problem"),
    [
        (at(99), "before the end of the oldest backup, A"),
        (at(1001), "in the future"),
        (Target(kind="latest", timeline=9), "no timeline 9"),
        (Target(kind="latest", backup="C"), "does not descend from C"),
        (Target(kind="latest", backup="X"), "no backup 'X'"),
    ],
)
def test_an_impossible_target_is_refused(target, problem):
    with pytest.raises(ClusterError, match=problem):
        plan_recovery(CATALOG, HISTORIES, target, now_s=1000)


def test_a_time_before_an_upgrade_uses_the_earlier_archive():
    catalog = replace(
        CATALOG, archives=(*CATALOG.archives, Archive(id="18-2", system="8", version="18", last_segment=""))
    )

    assert "15" == plan_recovery(catalog, HISTORIES, at(450), now_s=1000).archive.version
    with pytest.raises(ClusterError, match="no backup of this database"):
        plan_recovery(catalog, {}, Target(kind="latest"), now_s=1000)


def test_backups_are_due_by_the_last_ones():
    values = {"BackupFullSchedule": "@weekly", "BackupIncrementalSchedule": "@daily", "BackupTimeZone": "Etc/GMT-1"}

    assert {"full": 0} == due_times(values, LastBackups())
    assert {"full": 3 * DAY_S - 3600, "incr": 2 * DAY_S - 3600} == due_times(values, LastBackups(full_s=1, any_s=DAY_S))
    assert {} == due_times({"BackupFullSchedule": "never", "BackupIncrementalSchedule": "never"}, LastBackups())


@pytest.mark.parametrize(
    ("values", "problem"),
    [
        ({"BackupStanza": "../x"}, "use letters"),
        ({"BackupOptions": ("repo1-path=srv",)}, "absolute path"),
        ({"BackupOptions": ("repo1-s3-key-secret=hunter2",)}, "put it into BackupSecrets"),
        ({"BackupOptions": ("archive-push-queue-max=1GiB",)}, "gap"),
        ({"BackupOptions": ("pg1-path=/x",)}, "sets itself"),
        ({"BackupSecrets": ("repo1-cipher-pass=hunter2\nsecond line",)}, "malformed"),
        ({"BackupFullSchedule": "sometimes"}, "five fields"),
        ({"BackupCommand": "true"}, "one tool"),
    ],
)
def test_bad_properties_are_named_without_their_secrets(values, problem):
    found = " ".join(BackupWorker.check(VALUES | values))

    assert problem in found
    assert "hunter2" not in found


@pytest.mark.parametrize("text", ["2026-03-01 12:00:00+01", "2026-03-01T11:00Z", "2026-03-01 12:00 Europe/Berlin"])
def test_a_time_is_converted_to_utc(text):
    assert "2026-03-01 11:00:00+00:00" == utc_time(text)


@pytest.mark.parametrize("text", ["2026-03-01 12:00", "2026-03-01 12:00 CST", "2026-10-25 02:30 Europe/Berlin", "now"])
def test_an_ambiguous_time_is_refused(text):
    with pytest.raises(Failed):
        utc_time(text)
