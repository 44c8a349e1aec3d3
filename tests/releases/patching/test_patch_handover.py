"""Clusters upgrade with ``cluster patch``, so a run and its jobs pass between 0.5.0 and this release at any point."""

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

SERVICE = """
import os, pathlib, subprocess, sys
from clussvc import api
from clussvc.patching.node import jobs
from tests.operations.harness import World

job_release, directory, command = sys.argv[1:]

def launch(path, unit):
    environment = os.environ | {"PYTHONPATH": job_release}
    argv = [sys.executable, "-m", "clussvc.service.patching.job_main", path]
    subprocess.run(argv, cwd=job_release, env=environment, check=True)
    return ""

def inquire(question, nodes=()):
    if question["topic"] != "patch":
        return inquire_others(question, nodes)
    return {node: jobs.answer_patch(world.access, pathlib.Path(directory), question | {"index": 0}) for node in nodes}

jobs._launch = launch
world = World()
inquire_others = world.access.inquire
world.access.inquire = inquire
world.send(api.patch.run_with({"PatchCommand": "true", "PatchAfter": command, "PatchReboot": "never"}, ["NODE2"]))
print(world.finish(1)["error"]["message"])
"""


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


def test_a_service_runs_the_job_process_of_the_other_release(releases, tmp_path):
    service, job = releases

    (error,) = python(service, "-c", SERVICE, job, tmp_path / "patch", "echo $CLUSSVC_PATCH_STEP; exit 7")

    assert "post-update hook failed on NODE2: the command exited with status 7. Its last output was 'after'" in error
