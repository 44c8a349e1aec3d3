"""Clusters upgrade with ``cluster patch``, so a run passes between 0.5.0 and this release at any point."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from cluster_cli.lab.lab import REPOSITORY
from tests.releases.released import PREVIOUS, released

ERRORS = {
    "failback": None,
    "long-names": None,
    "failed-update": "patch-failed",
    "failed-trial": "group-failed",
    "broken-before": "group-failed",
    "cancelled": "operation-cancelled",
}


@pytest.fixture(params=["old first", "new first"])
def releases(request):
    old = released(PREVIOUS.commit)
    return (old, REPOSITORY) if request.param == "old first" else (REPOSITORY, old)


def python(release, *arguments, lines=()):
    environment = os.environ | {"PYTHONPATH": str(release)}
    argv = [sys.executable, "-P", *arguments]
    text = "\n".join(lines)
    process = subprocess.run(
        argv, cwd=release, env=environment, input=text, text=True, capture_output=True, check=False
    )
    assert process.returncode == 0, process.stderr
    return process.stdout.splitlines()


@pytest.mark.parametrize("scenario", ERRORS)
def test_a_run_ends_the_same_wherever_the_other_release_takes_over(releases, scenario):
    first, second = releases

    def coordinate(release, command, clusters=()):
        return python(release, Path(__file__).with_name("patch_coordinator.py"), command, scenario, lines=clusters)

    clusters = coordinate(first, "begin")
    taken_over = coordinate(second, "finish", clusters)
    taken_back = coordinate(first, "finish", coordinate(second, "step", clusters))

    undisturbed = json.loads(taken_back[-1])
    assert len(clusters) > 10
    assert undisturbed["error"] == ERRORS[scenario]
    for point, ending in enumerate(taken_over + taken_back):
        assert json.loads(ending) == undisturbed, divmod(point, len(clusters))
