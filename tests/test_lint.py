"""Linters and project rules, run as ordinary tests."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
import tomllib
from collections import Counter
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

ROOT = Path(__file__).resolve().parent.parent
SOURCE = ("clussvc", "cluster_cli", "resource_scripts")
MODULES_PER_DIRECTORY_MAX = 22
UNLINTED_SCRIPTS_MAX = 10


def assert_succeeds(*command):
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.parametrize(
    "arguments",
    [("ruff", "format", "--check", "."), ("ruff", "check", "."), ("mypy",), ("codespell_lib",)],
    ids=["format", "lint", "types", "spelling"],
)
def test_linter_passes(arguments):
    assert_succeeds(sys.executable, "-m", *arguments)


@pytest.mark.suite("exhaustive")
@pytest.mark.skipif(not shutil.which("shellcheck"), reason="shellcheck is not installed")
def test_shellcheck_passes():
    candidates = [
        path
        for name in ("script", ".ci", "packaging/debian", "packaging/builder", "tests/kernels", "tests/machines")
        for path in (ROOT / name).iterdir()
    ]
    scripts = [path for path in candidates if path.is_file() and re.match(rb"#!.*sh\n", path.read_bytes())]

    assert ROOT / "script/test" in scripts
    assert_succeeds("shellcheck", *(ROOT / "script").glob("*.sh"), *(ROOT / "packaging/builder").glob("*.sh"), *scripts)


def lint_javascript(directory, cache):
    environment = {**os.environ, "DENO_DIR": str(cache), "DENO_NO_UPDATE_CHECK": "1", "NO_COLOR": "1"}
    command = [sys.executable, "-m", "deno", "lint", "--compact", "--permit-no-files"]
    return subprocess.run(command, cwd=directory, env=environment, capture_output=True, text=True, check=False)


def test_javascript_passes_the_linter(tmp_path):
    done = lint_javascript(ROOT, tmp_path)

    assert done.returncode == 0, done.stdout + done.stderr


def test_a_bad_new_javascript_file_fails_the_linter(tmp_path):
    shutil.copy(ROOT / "deno.jsonc", tmp_path)
    views = tmp_path / "cluster_cli/console/pages/views"
    views.mkdir(parents=True)
    (views / "new.js").write_text("export const title = (_group) => resource.name;\n")

    done = lint_javascript(tmp_path, tmp_path / "cache")

    assert done.returncode == 1
    assert "resource is not defined" in done.stderr


def test_the_list_of_unlinted_javascript_files_only_shrinks():
    exempt = re.findall(r'"(cluster_cli/[^"]*)"', (ROOT / "deno.jsonc").read_text())

    assert [name for name in exempt if not (ROOT / name).is_file()] == []
    assert len(exempt) <= UNLINTED_SCRIPTS_MAX


def test_no_directory_has_too_many_modules():
    sizes = Counter(
        str(path.parent.relative_to(ROOT))
        for package in (*SOURCE, "tests", "benchmarks")
        for path in (ROOT / package).rglob("*.py")
        if path.name not in ("__init__.py", "conftest.py")
    )

    assert {name: size for name, size in sizes.items() if size > MODULES_PER_DIRECTORY_MAX} == {}


def test_lock_file_covers_the_dependencies():
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    pins = dict(re.findall(r"^([\w.-]+)==(\S+)", (ROOT / "requirements.lock").read_text(), re.MULTILINE))

    for wanted in map(Requirement, sum(project["optional-dependencies"].values(), project["dependencies"])):
        name = canonicalize_name(wanted.name)
        assert name in pins and pins[name] in wanted.specifier, f"{wanted} is not locked: run script/lock"


def test_source_avoids_calls_that_portable_pythons_lack():
    """clussvc.system.syscalls has replacements for them."""
    lacking = re.compile(r"\b(?:os|signal)(?:\.| import .*\b)(?:pidfd_|memfd_|MFD_|P_PIDFD)")
    users = [
        str(path.relative_to(ROOT))
        for package in SOURCE
        for path in (ROOT / package).rglob("*.py")
        if lacking.search(path.read_text())
    ]

    assert users == []
