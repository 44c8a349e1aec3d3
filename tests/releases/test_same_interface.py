"""The commands in the test scenarios of earlier releases have the same exit codes and JSON keys with this release."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from cluster_cli.lab.lab import REPOSITORY
from tests.releases.released import RELEASES, released


def replay(release, scenarios):
    program = [sys.executable, Path(__file__).with_name("replay_commands.py"), scenarios]
    return json.loads(subprocess.check_output(program, cwd="/", env={**os.environ, "PYTHONPATH": str(release)}))


@pytest.fixture(scope="module", params=RELEASES, ids=lambda release: release.version)
def old_and_new(request):
    old = released(request.param.commit)
    return replay(old, old / "tests/cli/screens"), replay(REPOSITORY, old / "tests/cli/screens")


def test_methods_keep_their_arguments(old_and_new):
    old, new = (each["arguments"] for each in old_and_new)

    assert "Group.move" in old
    assert {method: new.get(method, [])[: len(arguments)] for method, arguments in old.items()} == old


def test_answers_and_json_output_keep_their_keys(old_and_new):
    old, new = (set(each["keys"]) for each in old_and_new)

    assert len(old) > 100
    assert sorted(old - new) == []


def test_commands_keep_their_exit_codes(old_and_new):
    old, new = (each["exit_codes"] for each in old_and_new)

    assert len(old) > 100
    assert {command: (code, new[command]) for command, code in old.items() if code != new[command]} == {}
