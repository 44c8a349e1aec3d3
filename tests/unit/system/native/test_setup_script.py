"""The scripts check the machine before they install, and rebuild a clone that lacks a compiled library."""

import os
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest

from cluster_cli.lab import sandbox

ROOT = Path(__file__).parents[4]


def test_every_library_is_required(tmp_path):
    def is_set_up():
        script = "source script/lib.sh; root=$1; stamp=$1/stamp; made_from() { echo same; }; is_set_up"
        return 0 == subprocess.run(["bash", "-c", script, "bash", tmp_path], cwd=ROOT, check=False).returncode

    modules = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["setuptools"]["ext-modules"]
    libraries = [tmp_path / f"{each['name'].replace('.', '/')}.abi3.so" for each in modules]
    (tmp_path / "stamp").write_text("same")
    for each in libraries:
        each.parent.mkdir(parents=True, exist_ok=True)
        each.touch()

    assert is_set_up()
    for each in libraries:
        each.unlink()
        assert not is_set_up(), each
        each.touch()


@pytest.fixture
def forbidden_namespaces(tmp_path, monkeypatch):
    unshare = tmp_path / "unshare"
    unshare.write_text("#!/bin/sh\necho 'write failed /proc/self/uid_map' >&2\nexit 1\n")
    unshare.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}:/usr/sbin:/sbin")


def test_the_demo_checks_namespaces_before_it_installs(tmp_path, monkeypatch, forbidden_namespaces):
    shutil.copytree(ROOT / "script", tmp_path / "script")
    for package in ("clussvc", "cluster_cli"):
        (tmp_path / package).symlink_to(ROOT / package)
    monkeypatch.setenv("CLUSSVC_PYTHON", os.path.realpath(sys.executable))

    done = subprocess.run([tmp_path / "script/demo"], capture_output=True, text=True, check=False)

    assert done.returncode == 1
    assert "cannot create namespaces" in done.stderr
    assert not (tmp_path / ".venv").exists()


def test_the_restriction_of_ubuntu_is_named(tmp_path, monkeypatch, forbidden_namespaces):
    (tmp_path / "kernel").mkdir()
    (tmp_path / "kernel/apparmor_restrict_unprivileged_userns").write_text("1\n")
    monkeypatch.setattr(sandbox, "SYSCTL", tmp_path)
    monkeypatch.setattr(os, "geteuid", lambda: 1000)

    assert "kernel.apparmor_restrict_unprivileged_userns=1" in sandbox.find_obstacle()
