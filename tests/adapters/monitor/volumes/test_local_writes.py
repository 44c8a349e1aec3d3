"""How a monitor notices the programs that write data to its node."""

from __future__ import annotations

import os
import shlex
import subprocess
import sys
import tempfile
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from clussvc.model.facts.resources.local_writes import WritesLocally
from clussvc.model.monitor_messages import CheckpointSpec, WarningChanged
from clussvc.model.states import ResourceState
from clussvc.monitor.volumes import data_paths, local_writes
from clussvc.monitor.volumes.local_writes import LocalWrites
from clussvc.system.process import written_files
from clussvc.system.process.written_files import LOCAL_FILE_SYSTEMS, MountTable, ProgramFiles
from clussvc.system.storage.mounts import mount_over, mounts
from tests.adapters.resources.conftest import spec

OBEDIENT = "import os, sqlite3, sys\nfor line in sys.stdin: exec(line); print(flush=True)"
SQLITE = "db = sqlite3.connect({!r}); db.execute('create table t (x)')"


@pytest.fixture
def disk():
    """A directory on a local disk. The usual temporary directories would not count."""
    home = Path.home().resolve()
    if not data_paths.may_hold_data(str(home)) or mount_over(str(home)).kind not in LOCAL_FILE_SYSTEMS:
        pytest.skip("the home directory is on no ordinary disk")
    with tempfile.TemporaryDirectory(prefix="clussvc-test-", suffix=".d", dir=home) as directory:
        for name in ("work", "other"):
            Path(directory, name).mkdir()
        yield Path(directory)


class Program:
    """A real process that executes what it is told, in the slot of a resource."""

    def __init__(self, process):
        self.process = process
        self.files = ProgramFiles()
        self.watcher, self.now_s, self.reported = LocalWrites(), 0, ()
        self.handle = SimpleNamespace(
            run_number=1, suspended=False, mount_points=(), living_pids=lambda: [process.pid], raise_warning=self._warn
        )
        self.spec, self.state, self.instance = spec("app", "Generic Application"), ResourceState.ONLINE, self

    def program_files(self):
        return self.files

    def _warn(self, key, note):
        self.reported = note.directories

    def do(self, statement):
        print(statement, file=self.process.stdin, flush=True)
        assert self.process.stdout.readline()

    def write(self, *paths):
        for path in map(str, paths):
            self.do(f"os.makedirs({os.path.dirname(path) or '.'!r}, exist_ok=True); open({path!r}, 'w').write('x')")

    def visit(self):
        self.now_s += local_writes.PAUSE_MAX_S
        self.watcher.visit_due([self], self.now_s)
        return self.reported


@pytest.fixture
def program(disk):
    argv = [sys.executable, "-I", "-S", "-B", "-c", OBEDIENT]
    with subprocess.Popen(argv, cwd=disk / "work", stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        yield Program(process)


def test_a_real_monitor_reports_an_open_database(driver, disk):
    source = f"import signal, sqlite3; {SQLITE.format(f'{disk}/other/app.db')}; signal.pause()"
    driver.online(spec("app", "Generic Application", CommandLine=shlex.join([sys.executable, "-B", "-c", source])))

    assert (f"{disk}/other",) == WritesLocally.within(driver.wait(WarningChanged).text).directories


def test_closed_files_are_found_below_the_working_directory_and_named_ones(program, disk):
    program.write("uploads/a/1.png", disk / "other/1.ics")
    assert (f"{disk}/work/uploads/a",) == program.visit()

    program.files = ProgramFiles(directories=[f"{disk}/other"])
    program.write(disk / "other/2.ics")
    assert (f"{disk}/other", f"{disk}/work/uploads/a") == program.visit()


def test_ordinary_files_are_no_data(program, disk, tmp_path):
    program.files = ProgramFiles(declared=[f"{disk}/work/app.ini"])
    program.spec = replace(program.spec, checkpoints=(CheckpointSpec(id="app:1", path=f"{disk}/work/state.json"),))
    program.handle.mount_points = (f"{disk}/link",)
    (disk / "link").symlink_to("other")
    program.write("app.log", "app.log.1", "access_log", "app.pid", "logs/today", ".cache/x", "__pycache__/a.pyc")
    program.write("app.ini", "state.json", tmp_path / "scratch")
    program.do(SQLITE.format(f"{disk}/link/app.db"))
    program.do("kept = open('app.out', 'a'), open('empty', 'w'), open('gone', 'wb', 0); kept[2].write(b'x')")
    program.do("os.unlink('gone')")

    assert () == program.visit()


def test_a_release_that_another_process_installs_is_no_data(program, disk):
    program.write("app.log")
    for number in range(500):
        (disk / f"work/{number}.py").write_text("pass")

    assert () == program.visit()


def test_no_link_is_followed(program, disk):
    (disk / "work/inner").symlink_to(disk / "other")
    (disk / "named").symlink_to(disk / "other")
    program.files = ProgramFiles(directories=[f"{disk}/named", f"{disk}/named/below"])
    program.write(disk / "other/data", disk / "other/below/data")

    assert () == program.visit()


def test_nothing_is_searched_while_the_program_does_not_write(program, monkeypatch):
    program.write("app.log")
    program.visit()
    monkeypatch.setattr(written_files, "changed_below", None)
    monkeypatch.setattr(written_files, "open_for_writing", None)

    assert () == program.visit()


@pytest.mark.parametrize("change", [{"level": 4}, {"instance": 1}])
def test_an_earlier_level_and_an_instance_get_no_note(program, change):
    program.spec = replace(program.spec, **change)
    program.write("data")

    assert () == program.visit()


def test_a_search_is_bounded(disk, monkeypatch):
    monkeypatch.setattr(written_files, "ENTRIES_MAX", 5)
    for number in range(20):
        (disk / f"work/{number}").write_text("x")

    options = {"owners": [os.getuid()], "since_s": 0, "may_enter": bool}
    assert 5 == len(written_files.changed_below([f"{disk}/work"], MountTable(mounts()), **options))


def test_the_path_in_a_container_is_translated():
    table = MountTable(mounts("1 0 8:1 / / rw - ext4 /dev/sda1 rw\n2 1 8:2 / /srv rw - ext4 /dev/sda2 rw\n"))
    volume, hidden = mounts("7 6 8:2 /git /data rw - ext4 /dev/sda2 rw\n8 6 8:3 / /own rw - ext4 /dev/sda3 rw\n")

    assert "/srv/git/app.db" == table.own_path("/data/app.db", volume)
    assert "" == table.own_path("/own/app.db", hidden)


def test_many_directories_give_way_to_their_parents():
    many = [f"/srv/{name}/{number}" for name in ("a", "b") for number in range(50)]

    assert ("/opt/x", "/srv/a", "/srv/b") == data_paths.summarized([*many, "/opt/x/odd,name", "/opt/x/line\nbreak"])
