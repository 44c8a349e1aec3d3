"""The MariaDB package uses no path, and runs no program, with more rights than the server's user has."""

import os
import pwd
import shutil
import socket
import tempfile
from pathlib import Path
from types import SimpleNamespace

import pytest

from clussvc.monitor.wait import WaitPlan
from clussvc.monitor.wait import wait_until as wait_in_monitor
from clussvc.plugin.jobs import Job
from clussvc.plugin.paths import UnsafePathError
from clussvc.plugin.types import ClusterError
from clussvc.resources.types.mariadb import jobs
from clussvc.resources.types.mariadb.replication import clone, local_replica
from clussvc.resources.types.mariadb.replication.progress import BinlogMeter
from clussvc.resources.types.mariadb.server import health, process, programs
from clussvc.resources.types.mariadb.server.gtid import History
from clussvc.resources.types.mariadb.server.layout import Layout
from clussvc.resources.types.mariadb.server.relay_log import find_backlog
from clussvc.resources.types.mariadb.server.session import SqlError
from tests.adapters.resources.types.conftest import needs

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="files of another user need root")

USER = "daemon"
UID = pwd.getpwnam(USER).pw_uid


@pytest.fixture
def top():
    """``home`` is the user's, and has a data directory and Folder. ``roots`` and its file are root's."""
    with tempfile.TemporaryDirectory(prefix="mariadb-") as name:
        top = Path(name)
        top.chmod(0o755)
        (top / "roots").mkdir(0o755)
        (top / "roots/key").write_text("[mysqld]\nreport_host=MARK\n")
        (top / "roots/key").chmod(0o600)
        for directory in ("home", "home/db", "home/old", "home/old/mysql"):
            (top / directory).mkdir()
            shutil.chown(top / directory, USER)
        (top / "home/old/aria_log_control").touch()
        yield top


@pytest.fixture
def job(top):
    return Job(values={"Folder": f"{top}/home/db", "User": USER, "Password": "x"}, progress=print)


@pytest.fixture
def layout(job):
    return Layout.of(job.values)


def users_link(link, target):
    os.symlink(target, link)
    os.lchown(link, UID, -1)


def state_of(directory):
    paths = (directory, *sorted(directory.rglob("*")))
    return [(path, path.stat().st_mode, path.stat().st_uid, path.stat().st_ctime_ns) for path in paths]


@pytest.mark.parametrize("name", ["db", "db/run", "db/data"])
def test_a_start_names_a_link_to_a_directory_of_root(top, layout, name):
    shutil.rmtree(top / "home" / name, ignore_errors=True)
    users_link(top / "home" / name, top / "roots")
    before = state_of(top / "roots")

    with pytest.raises(UnsafePathError, match=f"home/{name} is a symbolic link"):
        layout.prepare()

    assert before == state_of(top / "roots")


@pytest.mark.parametrize("replace", [os.mkfifo, lambda path: users_link(path, "nowhere")], ids=["fifo", "dangling"])
def test_a_replaced_data_directory_does_not_pass_for_missing_data(layout, replace):
    replace(layout.data)

    with pytest.raises(UnsafePathError, match="data is not a directory"):
        layout.prepare()


@pytest.mark.parametrize("owner", [0, UID])
def test_a_moved_data_directory_is_used(top, layout, owner):
    os.symlink(top / "home/old", layout.data)
    os.lchown(layout.data, owner, -1)

    layout.prepare()
    layout.reset_mark.touch()

    assert layout.has_data
    assert (top / "home/old/clussvc-reset").exists()


@pytest.mark.parametrize("name", ["draft", "my.cnf", "probe"])
@pytest.mark.parametrize("plant", [users_link, lambda link, target: os.link(target, link)], ids=["symbolic", "hard"])
def test_files_are_not_written_through_a_link(top, layout, name, plant):
    key = top / "roots/key"
    before = key.read_text()
    plant(layout.folder / name, key)

    process.write_files(layout)
    health.WriteProbe(layout.folder / "probe")._write()

    assert (before, 0) == (key.read_text(), key.stat().st_uid)
    assert UID == layout.config.lstat().st_uid


def test_a_mark_is_not_created_through_a_link(top, layout):
    layout.make_directory(layout.data)
    users_link(layout.reset_mark, top / "roots/nologin")

    with pytest.raises(UnsafePathError):
        layout.reset_mark.touch()

    assert not (top / "roots/nologin").exists()


def test_a_fifo_in_place_of_a_log_blocks_nothing(layout):
    layout.make_directory(layout.data)
    for name in ("relaylog.000001", "binlog.index"):
        os.mkfifo(layout.data / name)

    with pytest.raises(UnsafePathError, match="FIFO"):
        find_backlog(layout.data, History())
    with pytest.raises(UnsafePathError, match="FIFO"):
        BinlogMeter(layout.data).written()


def test_a_refusal_ends_the_wait_for_data(top, layout, monkeypatch):
    def wait_until(condition, **_):
        plan = WaitPlan(limit_ms=0, busy_every_ms=1_000, awaits_start=False, is_patient=False)
        return wait_in_monitor(SimpleNamespace(plan_wait=lambda _: plan), condition, None, 1)

    (top / "roots").chmod(0o700)
    users_link(layout.data, top / "roots")
    monkeypatch.setattr(local_replica, "Listener", lambda *_: None)
    resource = SimpleNamespace(wait_until=wait_until, properties=SimpleNamespace(latest=lambda _: ""))

    with pytest.raises(UnsafePathError, match="data is a symbolic link"):
        local_replica.LocalReplica(resource, layout).start()


def test_the_pipe_of_a_clone_is_not_exchanged_for_a_file_of_root(top, layout, monkeypatch):
    monkeypatch.setattr(os, "mkfifo", lambda path, *_, **__: users_link(path, top / "roots/key"))

    with pytest.raises(OSError, match="symbolic link"), clone._pipe(layout, "clone.pipe"):
        pass

    assert 0 == (top / "roots/key").stat().st_uid


def test_the_cluster_does_not_log_in_at_the_server_of_another_user(top, layout):
    layout.prepare()
    layout.make_directory(layout.data)
    resource = SimpleNamespace(start_process=lambda *_, **__: SimpleNamespace(wait=lambda _: 0))
    resource.id, resource.run_folder, resource.server_certificate = "replica", top / "monitor", lambda: None
    with socket.socket(socket.AF_UNIX) as other:
        other.bind(f"{top}/roots/socket")
        (top / "roots/socket").chmod(0o777)
        users_link(layout.socket, top / "roots/socket")

        with pytest.raises(SqlError, match=f"not a socket of the user {USER}"):
            process.Server(resource, layout, lambda: None, truncate=False).control.query("DO 1")


def test_the_version_is_queried_as_the_user(top, job):
    program = top / "home/mariadbd"
    program.write_text('#!/bin/sh\necho "Ver $(id -un)"\n')
    program.chmod(0o755)

    (problem,) = programs.installation_problems(Layout.of({**job.values, "ProgramFolder": str(program.parent)}))

    assert f"({USER})" in problem


@needs(mariadbd="mariadb-server")
def test_an_adoption_reads_the_options_as_the_user(top, job):
    config = top / "home/my.cnf"
    config.write_text(f"[mysqld]\nmax_connections=77\n!include {top}/roots/key\n")

    found = jobs.check_source(job, f"{top}/home/old", str(config), {"Folder": job.values["Folder"]})

    assert "max_connections=77" in found["values"]["Settings"]
    assert "MARK" not in str(found)
    with pytest.raises(ClusterError, match=f"the user {USER} cannot read"):
        jobs.check_source(job, f"{top}/home/old", f"{top}/roots/key", {"Folder": job.values["Folder"]})


@pytest.mark.parametrize("step", [jobs.check_origin, jobs.move_out])
def test_a_rollback_moves_nothing_to_a_directory_that_the_user_has_named(top, job, layout, step):
    (top / "roots/key").unlink()
    jobs.move_in(job, f"{top}/home/old")
    (layout.folder / jobs.ORIGIN).write_text(f"{top}/roots")

    with pytest.raises(UnsafePathError, match="was chosen by"):
        step(job)

    assert layout.has_data
    assert not list((top / "roots").iterdir())


def test_an_adoption_does_not_empty_a_directory_of_root_into_one_of_the_user(top, job, layout):
    (top / "roots").rename(top / "home/old/backups").chmod(0o700)
    layout.make_directory(layout.folder / jobs.MOVING)
    layout.make_directory(layout.folder / jobs.MOVING / "backups")

    with pytest.raises(ClusterError, match="backups"):
        jobs.move_in(job, f"{top}/home/old")

    assert (top / "home/old/backups/key").exists()


@needs(mariadbd="mariadb-server")
def test_an_adoption_refuses_data_that_contain_another_database(top, job):
    other = top / "home/old/OTHER"
    (other / "run").mkdir(parents=True)
    assert [str(other)] == jobs.check_folders(job, [str(other), f"{top}/home/old/mysql", f"{top}/absent"])
    (problem,) = jobs.check_source(job, f"{top}/home/old", "", {"Folder": job.values["Folder"]})["problems"]
    assert f"contains {other}" in problem


@needs(mariadbd="mariadb-server", mbstream="mariadb-backup")
def test_the_data_directory_is_taken_from_the_options(top, job):
    (top / "my.cnf").write_text(f"[mariadbd]\ndatadir={top}/roots/\n")
    with pytest.raises(UnsafePathError):
        jobs.check_data_directory(job, f"{top}/my.cnf")
    shutil.chown(top / "roots", "mysql")
    assert f"{top}/roots" == jobs.check_data_directory(job, f"{top}/my.cnf")


def test_a_rollback_restores_the_labels_as_the_user(top, job, monkeypatch):
    (top / "restorecon").write_text(f'#!/bin/sh\necho $(id -un) "$@" >{top}/home/call; exit 1\n')
    (top / "restorecon").chmod(0o755)
    monkeypatch.setenv("PATH", str(top), prepend=":")
    jobs.move_in(job, f"{top}/home/old")
    assert "restorecon -R" in jobs.move_out(job)
    assert f"{USER} -R {top}/home/old\n" == (top / "home/call").read_text()
