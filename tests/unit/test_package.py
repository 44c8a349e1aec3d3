"""The wheel contains everything that the documentation mentions, and works without a clone."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest

pytestmark = pytest.mark.suite("compatibility")

ROOT = Path(__file__).resolve().parents[2]
PARTS = ("clussvc", "cluster_cli", "resource_scripts", "docs", "packaging")
FILES = ("pyproject.toml", "README.md", "CHANGELOG.md")


@pytest.fixture(scope="module")
def wheel(tmp_path_factory):
    """The wheel, built with compiler warnings as errors. It is built from a copy to keep the clone clean."""
    source, made = tmp_path_factory.mktemp("source"), tmp_path_factory.mktemp("wheel")
    for part in PARTS:
        shutil.copytree(ROOT / part, source / part, ignore=shutil.ignore_patterns("__pycache__", "*.so"))
    for name in FILES:
        shutil.copy(ROOT / name, source / name)
    strict = os.environ | {"CPPFLAGS": "-Werror"}
    words = ("-m", "pip", "wheel", "-q", "--no-deps", "--no-build-isolation", "--disable-pip-version-check")
    subprocess.run([sys.executable, *words, "-w", made, source], check=True, timeout=300, env=strict)
    (found,) = made.glob("*.whl")
    return found


def test_wheel_contains_scripts_unit_and_manual(wheel):
    names = zipfile.ZipFile(wheel).namelist()

    assert "-cp315-abi3-" in wheel.name, "one build for every later Python"
    for wanted in (
        "resource_scripts/web_server.py",
        "cluster_cli/lab/demo.py",
        "clussvc/py.typed",
        "clussvc/resources/types/postgresql/templates/postgresql.toml",
    ):
        assert wanted in names
    shared = {name.partition(".data/data/share/")[2] for name in names}
    assert {"clussvc/clussvc.service", "doc/clussvc/man/cluster.1.md"} <= shared
    top_level = {name.partition("/")[0] for name in names if not name.startswith("clussvc-")}
    # Stored configurations contain the path of resource_scripts, so that directory cannot move.
    assert top_level == {"clussvc", "cluster_cli", "resource_scripts"}


def test_programs_run_without_the_clone(wheel, tmp_path):
    zipfile.ZipFile(wheel).extractall(tmp_path)
    program = (
        f"import clussvc.system.native, cluster_cli;"
        f" assert cluster_cli.__file__.startswith({str(tmp_path)!r}), cluster_cli.__file__;"
        " from clussvc.service.main import main; main(['demo', '--help'])"
    )
    run = subprocess.run(
        [sys.executable, "-c", program],
        cwd="/",
        env=os.environ | {"PYTHONPATH": str(tmp_path)},
        capture_output=True,
        text=True,
        timeout=60,
    )

    assert "Form a cluster of three lab machines" in run.stdout, run.stderr
