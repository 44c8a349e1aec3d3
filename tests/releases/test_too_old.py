"""The package and an in-place restart refuse a running cluster below level 4, and monitors from before 0.5.0."""

import os
import subprocess
import sys

import pytest

from cluster_cli.lab.lab import REPOSITORY, Lab, Node, environment
from tests.cluster.consistent import ConsistentCluster
from tests.releases.released import LONG_PROFILE, PREVIOUS, RELEASES, released

PROBE = """
import subprocess, sys
stand_in = [sys.argv[1], "-c", "read line", "-m", "clussvc.service.monitor_main"]
with subprocess.Popen(stand_in, executable="sh", stdin=subprocess.PIPE):
    sys.exit(subprocess.run([sys.executable, "-m", "clussvc.service.main", "handover"]).returncode)
"""
"""Runs the probe as a service does that has a monitor with the given interpreter."""


def probe(node, monitors_release):
    python = f"/usr/lib/clussvc/{monitors_release}/bin/python"
    argv = [sys.executable, "-c", PROBE, python, "run", "--config", node.config]
    return subprocess.run(argv, cwd=REPOSITORY, env=environment(), capture_output=True, text=True, check=False)


def preinst(node, programs):
    """Run the package's script, with the node's own ``cluster`` command and configuration file."""
    programs.mkdir(exist_ok=True)
    command = f'#!/bin/sh\ncd /; PYTHONPATH={node.release} exec {sys.executable} -m cluster_cli.main "$@"\n'
    (programs / "cluster").write_text(command)
    (programs / "cluster").chmod(0o755)
    script = (REPOSITORY / "packaging/debian/preinst").read_text()
    script = script.replace("/etc/clussvc/node.toml", str(node.config)).replace("/usr/local/bin", str(programs))
    argv = ["sh", "-c", script, "preinst", "upgrade"]
    return subprocess.run(argv, env={"PATH": os.defpath}, capture_output=True, text=True, check=False)


@pytest.mark.parametrize("release", RELEASES, ids=lambda release: release.version)
def test_only_the_previous_release_is_taken_over(release, directory, tmp_path, monkeypatch):
    monkeypatch.setattr(Node, "starter", None)
    with Lab(directory=directory / release.version, nodes=1) as lab:
        node = lab[1]
        node.release = released(release.commit)
        ConsistentCluster(lab).create(LONG_PROFILE, "majority")

        results = [preinst(node, tmp_path)]
        if release.level:  # 0.1.0 cannot restart in place.
            results.append(probe(node, "0.5.0~dev1-1"))
        for result in results:
            if release == PREVIOUS:
                assert (result.returncode, result.stderr) == (0, "")
            else:
                assert result.returncode == 1
                assert f"functional level {release.level}," in result.stderr
                assert "cluster upgrade finish" in result.stderr and "on all nodes" in result.stderr
        if release == PREVIOUS:
            refused = probe(node, "0.4.0~dev1-1")
            assert (refused.returncode, refused.stdout) == (1, "")
            assert "0.4.0~dev1-1" in refused.stderr

        node.stop_service()
        node.wait_service_exit()
        assert preinst(node, tmp_path).returncode == 0
