"""A process keeps the directory of its release when the link ``current`` moves, and notices changed files."""

import os
import subprocess
import sys
import types
import venv

import pytest

from clussvc.system.process import installation
from clussvc.system.process.installation import InstalledFiles
from cluster_cli.lab.lab import REPOSITORY

PROGRAM = """
import subprocess, sys
from clussvc.system.process.installation import installed_prefix, releases, resolve_own_release
resolve_own_release()
subprocess.run(["ln", "-sfn", "2", sys.argv[1]], check=True)
import late
subprocess.run([sys.executable, "-c", "import late"], check=True)
print(releases()["runs"], releases()["installed"], installed_prefix())
"""


@pytest.fixture
def releases(tmp_path):
    """The releases 1 and 2, each with a module that prints its name. The first is current."""
    directory = tmp_path / "clussvc"
    for name in "12":
        venv.create(directory / name, symlinks=True)
        (site,) = (directory / name).glob("lib/*/site-packages")
        (site / "late.py").write_text(f"print({name}, flush=True)")
    (directory / "current").symlink_to("1")
    return directory


@pytest.fixture
def package_file(tmp_path, monkeypatch):
    """The ``__init__.py`` of a loaded package."""
    path = tmp_path / "__init__.py"
    path.write_text("one")
    monkeypatch.setitem(sys.modules, "library", types.SimpleNamespace(__file__=str(path)))
    return path


@pytest.mark.parametrize("started_as", ["1", "current"])
def test_late_imports_and_helpers_stay_in_their_release(releases, started_as):
    argv = [releases / started_as / "bin/python", "-c", PROGRAM, releases / "current"]

    output = subprocess.check_output(argv, env={"PYTHONPATH": str(REPOSITORY), "PATH": os.defpath}, text=True)

    assert output.splitlines() == ["1", "1", f"1 2 {releases / '2'}"]


@pytest.mark.parametrize("change", [os.unlink, lambda path: os.utime(path, (1, 1))], ids=["deleted", "replaced"])
def test_a_changed_package_is_reported(package_file, change, monkeypatch):
    monkeypatch.setattr(installation, "CHECK_INTERVAL_S", 0)
    files = InstalledFiles()
    assert (files.changed(), files.problem) == ("", "")

    change(package_file)

    assert files.changed() == str(package_file)
    assert str(package_file) in files.problem


def test_files_are_not_examined_for_every_query(package_file, monkeypatch):
    monkeypatch.setattr(installation, "CHECK_INTERVAL_S", 1_000)
    files = InstalledFiles()
    files.changed()

    package_file.unlink()

    assert files.changed() == ""


def test_the_deleted_release_of_kept_monitors_is_reported(releases, monkeypatch):
    monkeypatch.setattr(sys, "prefix", str(releases / "2"))
    files = InstalledFiles()
    files.watch_release("1")

    (releases / "1/pyvenv.cfg").unlink()

    assert files.changed() == str(releases / "1/pyvenv.cfg")
