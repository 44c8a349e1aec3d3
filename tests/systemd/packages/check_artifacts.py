"""The artifacts as files: checksums, package linters, and installation with pip outside the clone."""

import os
import subprocess
import sys

import pytest

from cluster_cli.lab.lab import REPOSITORY


def sh(line, directory, **variables):
    environment = {name: value for name, value in os.environ.items() if name != "PYTHONPATH"} | variables
    done = subprocess.run(["bash", "-ec", line], cwd=directory, env=environment, capture_output=True, text=True)
    assert not done.returncode, done.stdout + done.stderr
    return done.stdout


def test_every_artifact_has_a_checksum(dist):
    checked = sh("sha256sum --check SHA256SUMS", dist)

    for ending in ("x86_64.whl", "aarch64.whl", ".tar.gz", ".deb", ".rpm", "offline-x86_64.tar"):
        assert f"{ending}: OK" in checked


def test_lintian_finds_no_error(dist):
    sh("lintian --fail-on error *.deb", dist)


def test_rpmlint_finds_no_error(dist):
    sh(f"rpmlint --rpmlintrc {REPOSITORY}/packaging/rpm/clussvc.rpmlintrc *.rpm", dist)


@pytest.mark.parametrize("source", ["wheel", "archive", "git", "bundle"])
def test_pip_installation_passes_the_demo(source, dist, tmp_path):
    pip = "env/bin/pip install --quiet"
    install = {
        "wheel": f"CC=false {pip} {dist}/*x86_64.whl",
        "archive": f"{pip} {dist}/*.tar.gz",
        "git": f"{pip} git+file://{REPOSITORY}@$(git -C {REPOSITORY} rev-parse HEAD)",
        "bundle": f"tar -xf {dist}/*offline*.tar --strip-components=1; sha256sum --check SHA256SUMS;"
        f"CC=false unshare --net {pip} --no-index --find-links wheels clussvc",
    }[source]

    sh(f"{sys.executable} -m venv env; {install}; env/bin/clussvc demo", tmp_path)
