"""Removal of the files of deleted resources."""

import json
import os
import uuid

from clussvc.groups.preparations import resource_digest
from clussvc.model.config import Config
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.objects.resources import Resource
from clussvc.monitor.failsafe.dirty_marker import mark_dirty
from clussvc.monitor.failsafe.undo_log import UndoLog, UndoRecord
from clussvc.resources.types.application.preparation import PreparationRecords
from clussvc.service.workers.sweeper import DELETED_KEPT, Sweeper
from tests.unit.groups.samples import BUILT_IN_TYPES

LIVE = str(uuid.UUID(int=1))
GONE = str(uuid.UUID(int=2))


def config_with(*keys):
    return Config(
        cluster="c",
        name="C",
        level=LEVEL_MAX,
        types=BUILT_IN_TYPES,
        resources={key: Resource(id=key, name=key, type="t", group="g") for key in keys},
    )


def write(path, text=""):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


def use(run, key):
    for name in ("hook-locks/{}%231", "{}#1.metrics", "{}#1-backups.figures", "nlb-life-{}#2", "default/own/{}/a"):
        write(run / name.format(key))
    write(run / f"default/ocf-{key}-1/crm_attribute")
    write(run / f"{key[-4:]}.volume", json.dumps({"resource": key}))
    UndoLog(run / key)
    PreparationRecords(run).record_success(f"{resource_digest(key)}-1", [])
    return set(run.rglob("*"))


def sweep_twice(run, is_member=True):
    config = config_with(LIVE)
    sweeper = Sweeper(run, 1, lambda: config, lambda: is_member)
    sweeper.sweep()
    sweeper.sweep()
    return set(run.rglob("*"))


def test_a_member_removes_only_the_files_of_deleted_resources(tmp_path):
    run = tmp_path / "run"
    write(tmp_path / "data/table")
    write(run / "postgresql-5432.figures")
    needed = use(run, LIVE)
    everything = use(run, GONE)
    assert everything == sweep_twice(run, is_member=False)
    (run / "default/own" / GONE / "link").symlink_to(tmp_path / "data")

    assert needed == sweep_twice(run)
    assert (tmp_path / "data/table").exists()


def test_a_resource_that_is_created_during_a_sweep_keeps_its_files(tmp_path):
    needed = use(tmp_path, LIVE)
    configs = [config_with(LIVE), config_with()]
    sweeper = Sweeper(tmp_path, 1, configs.pop, lambda: True)
    sweeper.sweep()
    sweeper.sweep()

    assert needed == set(tmp_path.rglob("*"))


def test_a_pending_cleanup_keeps_its_files(tmp_path):
    undo_log = UndoLog(tmp_path / "default")
    undo_log.write(UndoRecord(resource=f"{GONE}#1", type="t", made={}))
    assert use(tmp_path, GONE) == sweep_twice(tmp_path)

    undo_log.erase(f"{GONE}#1")
    mark_dirty(tmp_path, GONE)
    assert tmp_path / GONE in sweep_twice(tmp_path)


def test_the_newest_logs_and_file_records_of_deleted_resources_stay(tmp_path):
    for number in range(1, DELETED_KEPT + 3):
        key = str(uuid.UUID(int=number))
        for path in (tmp_path / f"resource-logs/{key}.log", tmp_path / f"config-files/APP{number}"):
            write(path, json.dumps({"": key}))
            os.utime(path, (number, number))

    removed = set(tmp_path.rglob("*")) - sweep_twice(tmp_path)

    assert {f"{GONE}.log", "APP2"} == {path.name for path in removed}


def test_a_file_that_cannot_be_removed_does_not_keep_the_others(tmp_path, monkeypatch):
    stuck = tmp_path / f"{GONE}.metrics"
    needed = use(tmp_path, LIVE)
    use(tmp_path, GONE)
    write(stuck)
    unlink = os.unlink

    def refuse(path, **options):
        if path == stuck:
            raise PermissionError(path)
        unlink(path, **options)

    monkeypatch.setattr(os, "unlink", refuse)
    assert needed | {stuck} == sweep_twice(tmp_path)
