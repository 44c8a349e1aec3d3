"""What is installed is all that the documents mention, and works without a clone."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
PARTS = ("clussvc", "cluster_cli", "resource_scripts", "laboratory", "docs", "packaging")
FILES = ("pyproject.toml", "README.md", "CHANGELOG.md")


@pytest.fixture(scope="module")
def wheel(tmp_path_factory):
    """Built of a copy, since building leaves things beside the sources."""
    source, made = tmp_path_factory.mktemp("source"), tmp_path_factory.mktemp("wheel")
    for part in PARTS:
        shutil.copytree(ROOT / part, source / part, ignore=shutil.ignore_patterns("__pycache__", "*.so"))
    for name in FILES:
        shutil.copy(ROOT / name, source / name)
    words = ("-m", "pip", "wheel", "-q", "--no-deps", "--no-build-isolation", "--disable-pip-version-check")
    subprocess.run([sys.executable, *words, "-w", made, source], check=True, timeout=300)
    (found,) = made.glob("*.whl")
    return found


def test_it_brings_scripts_unit_and_manual(wheel):
    names = zipfile.ZipFile(wheel).namelist()

    assert "-cp311-abi3-" in wheel.name, "one build for every later Python"
    for wanted in (
        "resource_scripts/web_server.py",
        "laboratory/demo.py",
        "clussvc/py.typed",
        "cluster_cli/templates/postgresql.toml",
    ):
        assert wanted in names
    shared = {name.partition(".data/data/share/")[2] for name in names}
    assert {"clussvc/clussvc.service", "doc/clussvc/man/cluster.1.md"} <= shared
    assert not [name for name in names if name.startswith(("tests/", "benchmarks/"))]


def test_its_programs_run_elsewhere(wheel, tmp_path):
    """With the libraries of this environment, and nothing of the clone."""
    zipfile.ZipFile(wheel).extractall(tmp_path)
    program = (
        f"import sys; sys.path.insert(0, {str(tmp_path)!r}); import clussvc.native, laboratory;"
        f" assert laboratory.__file__.startswith({str(tmp_path)!r}), laboratory.__file__;"
        " from clussvc.service.main import main; main(['demo', '--help'])"
    )
    run = subprocess.run(
        [sys.executable, "-c", program], cwd="/", env=os.environ, capture_output=True, text=True, timeout=60
    )

    assert "Three virtual machines" in run.stdout, run.stderr
