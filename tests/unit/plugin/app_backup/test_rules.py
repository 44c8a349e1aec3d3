"""Which snapshots are a backup, which are kept, and when a backup is due or overdue."""

from clussvc.model.resources.data.restore_tests import Record, Result
from clussvc.plugin.app_backup import catalog, settings

HOUR_S = 3_600
MIDNIGHT_S = 1_767_225_600


def snapshot(name, day, *tags):
    return {"id": name, "time": f"2026-01-{day:02}T02:00:00.123456789+01:00", "paths": ["/srv/a"], "tags": [*tags]}


def backup(day, occasion=""):
    parts = [snapshot(f"f{day:02}", day), snapshot(f"d{day:02}", day, *catalog.database_tags("a,b", "postgresql"))]
    tags = catalog.backup_tags(f"b{day}", occasion, [part["id"] for part in parts])
    return [snapshot(f"live{day}", day), *parts, snapshot(f"m{day}", day, *tags)]


def test_only_snapshots_that_a_last_one_names_are_a_backup():
    without_dump = [item for item in backup(2) if item["id"] != "d02"]

    (only,) = catalog.backups_in([*backup(1), *without_dump, *backup(3)[:-1]])

    assert (only.id, [part.name for part in only.parts]) == ("b1", ["/srv/a", "a,b"])


def test_the_default_is_not_the_state_that_a_restore_has_replaced():
    backups = catalog.backups_in([*backup(1), *backup(2, "before-restore"), *backup(3, "failed-deployment")])

    assert catalog.newest(backups).id == "b1"


def test_each_occasion_keeps_its_newest_backups():
    snapshots = [*backup(1, "before-restore"), *backup(2), *backup(3)]

    assert sorted(catalog.expired(snapshots, 1, "b3")) == ["d02", "f02", "live1", "live2", "live3", "m2"]
    assert "f02" not in catalog.expired(snapshots, 1, "b2")
    assert catalog.expired(snapshots, 1, "not listed") == []


def values(*results):
    record = Record()
    for result in results:
        record = record.with_result(result)
    return {"Schedule": "0 2 * * *", settings.SINCE: str(MIDNIGHT_S), settings.BACKUPS: record.text}


def hours(rule, given, *candidates):
    return [hour for hour in candidates if rule(given, MIDNIGHT_S + hour * HOUR_S)]


def test_only_a_backup_that_stopped_nothing_is_repeated_ahead_of_the_schedule():
    def due_after(retries):
        given = values(Result(outcome="failed", started_s=MIDNIGHT_S + 2 * HOUR_S, retries=retries))
        return hours(lambda given, now_s: settings.is_due(given, settings.BACKUPS, now_s), given, 2, 3, 26)

    assert (due_after(retries=True), due_after(retries=False)) == ([3, 26], [26])


def test_a_backup_is_overdue_until_one_succeeds():
    failed = Result(outcome="failed", started_s=MIDNIGHT_S + 2 * HOUR_S)
    passed = Result(outcome="passed", started_s=MIDNIGHT_S + 5 * HOUR_S)

    assert hours(settings.overdue_since_s, values(failed), 3, 5) == [5]
    assert hours(settings.overdue_since_s, values(failed, passed), 6, 27, 29) == [29]
    assert hours(settings.overdue_since_s, values() | {"Schedule": "never"}, 1_000) == []
