"""The commands in the scenarios of the previous release have the same exit codes, tables and JSON with this one."""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from cluster_cli.lab.lab import REPOSITORY
from tests.releases.exemptions import assert_exactly_exempt
from tests.releases.released import PREVIOUS, released

pytestmark = pytest.mark.suite("compatibility")

CHANGED_EXIT_CODES = {
    "cluster validate SQL": 13,  # Strict mode is the default, and no replica is in sync.
    "cluster /quorum:/dev/sdc /force /wait:0": 204,  # Overwriting a disk needs /erase.
    "cluster /quorum:majority": 0,  # The previous command has therefore not changed the quorum.
}
"""The commands that are meant to exit differently, with today's code."""

VERSION_OUTPUT = r"cluster /ver(sion)? --output json \| \.{} = "
CHANGED_OUTPUT = {"values": tuple(VERSION_OUTPUT.format(key) for key in ("level", "level_max", "version"))}
"""Patterns of the table rows and JSON values that are meant to differ."""


def replay(release, scenarios):
    program = [sys.executable, Path(__file__).with_name("replay_commands.py"), scenarios]
    return json.loads(subprocess.check_output(program, cwd="/", env={**os.environ, "PYTHONPATH": str(release)}))


@pytest.fixture(scope="module")
def old_and_new():
    old = released(PREVIOUS.commit)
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
    changed = {command.partition(": ")[2]: new[command] for command, code in old.items() if code != new[command]}
    assert changed == CHANGED_EXIT_CODES


@pytest.mark.parametrize("part", ["tables", "values", "types"])
def test_tables_and_json_are_those_of_the_release(old_and_new, part):
    """Compare the rows of cluster.exe tables, the values in JSON output, and the types in the answers of Pyro5."""
    old, new = (set(each[part]) for each in old_and_new)

    assert len(old) > 300
    patterns = CHANGED_OUTPUT.get(part, ())
    assert_exactly_exempt(sorted(old - new), {pattern: re.compile(pattern).search for pattern in patterns})
