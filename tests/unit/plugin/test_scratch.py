"""The scratch directory of a restore test, with the type of a plug-in."""

import subprocess

from clussvc.plugin.replica_admin.restore_tests import scratch
from clussvc.plugin.replication import Restored, RestoreTestable
from clussvc.system.guarded import GuardedPath
from clussvc.system.process.tree import started_at


def run(directory, body, **values):
    class Store(RestoreTestable):
        @classmethod
        def data_directory(cls, values):
            return directory / "data"

        @classmethod
        def test_restore(cls, test):
            assert not list(test.directory.iterdir())
            body(test)
            return Restored(backup="one", reached_s=1)

    result = scratch.run_test(Store, scratch.ScratchJob(values=values, progress=lambda _: None), None)
    assert not list(directory.iterdir())
    return result


def test_a_server_that_the_type_leaves_is_killed(tmp_path):
    pids = []

    def body(test):
        pids.append(int(test.job.run(["sh", "-c", "sleep 60 >/dev/null 2>&1 & echo $!"]).output))

    assert "passed" == run(tmp_path, body).outcome
    assert started_at(pids[0]) is None


def test_leftovers_are_removed_but_a_bystander_survives(tmp_path):
    (tmp_path / "data-restore-test/old").mkdir(parents=True)
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE, cwd=tmp_path / "data-restore-test") as shell:
        assert "passed" == run(tmp_path, lambda _: None).outcome
        assert shell.poll() is None


def test_a_backup_that_does_not_fit_is_skipped(tmp_path):
    result = run(tmp_path, lambda test: test.require_space(1 << 60))

    assert "skipped" == result.outcome
    assert "of free space" in result.reason


def test_a_test_is_stopped_before_it_fills_the_disk(tmp_path, monkeypatch):
    def body(test):
        monkeypatch.setattr(GuardedPath, "free_bytes", lambda _: test.reserve_bytes - 1)
        assert test.job.run(["sleep", "60"]).status

    assert "ran short" in run(tmp_path, body).reason


def test_a_missing_folder_is_not_created(tmp_path):
    assert "skipped" == run(tmp_path, lambda _: None, RestoreTestFolder=str(tmp_path / "unmounted")).outcome
