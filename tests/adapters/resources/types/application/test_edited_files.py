"""Configuration files that a program edits, or that several resources declare."""

import os
from types import SimpleNamespace

import pytest

from clussvc.model.errors import ClusterError
from clussvc.model.states import ResourceState
from clussvc.resources.types.application.file_writer import write_files
from clussvc.resources.types.application.path_records import PathRecord
from clussvc.resources.types.container import files as container_files
from clussvc.resources.types.container.volumes import Volume
from clussvc.service.workers.sweeper import _unused_paths
from clussvc.system.guarded import GuardedPath
from tests.adapters.resources.types.application.test_commands import job, outcome, start
from tests.adapters.resources.types.application.test_program_settings import as_root, file, shell, stop
from tests.adapters.resources.types.application.test_scheduled_task import LONG_AGO, Task
from tests.waiting import wait_until


class Node:
    def __init__(self, run, path):
        self.run, self.path, self.events = run, path, []
        run.mkdir()

    def write(self, content, *, by="app", is_online=False, **options):
        resource = SimpleNamespace(
            id=by, base_name=by, run_folder=self.run / "default", report_event=self.events.append
        )
        files = () if content is None else (file(self.path, content, **options),)
        write_files(resource, {"ConfigFiles": files}, is_online=is_online)
        return self.path.read_text() if self.path.exists() else None


@pytest.fixture
def path(tmp_path):
    (tmp_path / "etc").mkdir()
    return tmp_path / "etc/app.ini"


@pytest.fixture
def node(tmp_path, path):
    return Node(tmp_path / "node1", path)


def in_place(path):
    path.write_text("edited")


def by_renaming(path):
    path.with_name("new").write_text("edited")
    path.with_name("new").chmod(0o600)
    path.with_name("new").rename(path)


def test_neither_a_task_nor_a_restart_discards_what_a_program_has_added(driver, tmp_path, path):
    files = {"SecretConfigFiles": (file(path, "declared\n"),)}
    app = shell(tmp_path, f"grep -q TOKEN {path} || sed -i '$a TOKEN='$$ {path}; exec sleep 1000", **files)
    driver.online(app)
    wait_until(lambda: "TOKEN" in path.read_text(), "the program has edited its file")
    edited = path.read_text()

    task = Task(driver, tmp_path, LastRun=LONG_AGO, **files)
    task.notes("begun", "succeeded")
    assert edited == path.read_text()

    stop(driver, app)
    assert ResourceState.ONLINE is driver.online(app).state
    assert (edited, ["app.ini"]) == (path.read_text(), os.listdir(path.parent))


@pytest.mark.parametrize("edit", [in_place, by_renaming])
def test_edits_last_until_the_declaration_changes(node, path, edit):
    node.write("one")
    edit(path)
    assert ["edited", "edited"] == [node.write("one"), node.write("one", by="task")]
    assert not node.events

    assert "two" == node.write("two")
    assert ["edited"] == [kept.read_text() for kept in path.parent.glob(".app.ini.clussvc-kept/*")]
    assert 1 == len(node.events)


@pytest.mark.parametrize("edit", [in_place, pytest.param(by_renaming, marks=as_root)])
def test_edits_move_with_the_disk(node, tmp_path, path, edit):
    node.write("one")
    edit(path)
    assert "edited" == Node(tmp_path / "node2", path).write("one")


@as_root
def test_a_node_does_not_mistake_the_edits_of_another_declaration_for_those_of_its_own(node, tmp_path, path):
    node.write("one")
    Node(tmp_path / "node2", path).write("two")
    by_renaming(path)
    assert "one" == node.write("one")


def test_the_node_remembers_the_origin_if_the_file_system_cannot(node, path, monkeypatch):
    def unsupported(*_):
        raise OSError

    monkeypatch.setattr(os, "setxattr", unsupported)
    node.write("one")
    by_renaming(path)
    assert "edited" == node.write("one", by="task")


def test_a_read_only_or_emptied_file_is_restored(node, path):
    node.write("one", mode="0444")
    by_renaming(path)
    assert "one" == node.write("one", mode="0444")

    node.write("one")
    path.write_text("")
    assert "one" == node.write("one")


@as_root
@pytest.mark.parametrize("create_only", [False, True])
def test_the_file_of_another_user_is_no_edit(node, path, create_only):
    node.write("one", create_only=create_only)
    by_renaming(path)
    os.chown(path, 54321, 54321)
    assert "one" == node.write("one", create_only=create_only)


def test_a_create_only_file_is_written_only_if_it_is_missing(node, path):
    path.write_text("from the package")
    assert "from the package" == node.write("one", create_only=True)
    path.unlink()
    assert ["one", "one"] == [node.write("one", create_only=True), node.write("two", create_only=True)]
    assert not node.events


def test_a_file_is_removed_only_when_its_last_resource_drops_it(node):
    node.write("one")
    node.write("one", by="task")
    assert ["one", None] == [node.write(None, by="task"), node.write(None)]


def test_a_run_does_not_undo_the_deployment_of_a_program(node, path):
    node.write("one", by="task")
    node.write("two")
    assert "two" == node.write("one", by="task", is_online=True)
    path.unlink()
    assert "one" == node.write("one", by="task", is_online=True)


def test_the_sweeper_drops_the_records_of_deleted_resources(node, path):
    deleted = "00000000-0000-0000-0000-000000000001"
    node.write("one", by=deleted)
    assert not set(_unused_paths(node.run, {deleted}))

    (marker,) = _unused_paths(node.run, set())
    marker.unlink()
    assert not PathRecord(node.run, str(path)).resources()
    assert [marker.parent] == list(_unused_paths(node.run, set()))


@as_root
def test_a_hook_sees_the_edits_and_keeps_its_own_to_a_create_only_file(node, path):
    node.write("one")
    by_renaming(path)
    keys = path.with_name("keys")
    files = (file(path, "one"), file(keys, "declared ", create_only=True))
    hook = job(purpose="release", ReleaseCommand=f"sh -c 'cat {path} >>{keys}'", ConfigFiles=files)

    assert "succeeded" == outcome(start(node.run, hook)).phase
    assert "declared edited" == keys.read_text()


def test_a_container_gets_its_create_only_file_in_the_volume(tmp_path, path):
    values = {"ConfigFiles": (file("/data/conf/app.ini", "one", create_only=True),), "Volumes": ("etc:/data",)}
    volumes = [Volume(source=GuardedPath(path.parent), target="/data")]
    written = path.parent / "conf/app.ini"
    assert not list(container_files.problems_in(values))
    assert not container_files.MountedFiles(GuardedPath(tmp_path / "mounted")).create(values)

    container_files.create_in_volumes(values, volumes)
    assert "one" == written.read_text()
    in_place(written)
    container_files.create_in_volumes(values, volumes)
    assert ("edited", ["app.ini"]) == (written.read_text(), os.listdir(written.parent))


@pytest.mark.parametrize("volumes", [(), ("a:/data:ro",), ("a:/data", "b:/data/conf:ro"), ("a:/dat",)])
def test_a_create_only_file_of_a_container_needs_a_writable_volume(volumes):
    values = {"ConfigFiles": (file("/data/conf/app.ini", "one", create_only=True),), "Volumes": volumes}
    assert list(container_files.problems_in(values))


def test_a_link_in_a_volume_is_not_followed(tmp_path, path):
    (tmp_path / "outside").mkdir()
    (path.parent / "conf").symlink_to(tmp_path / "outside")
    values = {"ConfigFiles": (file("/data/conf/app.ini", "one", create_only=True),)}

    with pytest.raises(ClusterError):
        container_files.create_in_volumes(values, [Volume(source=GuardedPath(path.parent), target="/data")])
    assert not os.listdir(tmp_path / "outside")
