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
from tests.releases.released import PREVIOUS, released

pytestmark = pytest.mark.suite("compatibility")

RENAMED = {
    "postgresql-copies": "postgresql-ha",
    "SQL Leader": "SQL Primary",
    "SQL Copies": "SQL Replicas",
    "SQL Copy": "SQL Replica",
}
"""A removed template and its objects. Both releases run the scenarios with the template that replaces it."""

UPGRADE_STEPS = {
    r"^(\$ cluster group \w+ /create /template:application)(?= .*program=)(?!.*user=)": r"\1 user=root",
    r"^\$ cluster node NODE2 /stop( /wait:0)?$": r"\g<0> /yes",
    r"^\$ cluster /backup:\S+$": r"\g<0> /unencrypted",
    r"^\$ cluster /restore:5 /yes$": "$ cluster /restore:1000 /yes",
}
"""What the changelog tells the authors of scripts to change. After that, their lines must behave as before."""

CHANGED_EXIT_CODES = {
    "cluster validate SQL": 13,  # Strict mode is the default, and no replica is in sync.
    "cluster /quorum:/dev/sdc /force /wait:0": 204,  # Overwriting a disk needs /erase.
    "cluster /quorum:majority": 0,  # The previous command has therefore not changed the quorum.
    "cluster node fence NODE3": 1,  # The missing device is reported before the risk.
    "cluster /quorum /witness:/srv/witness": 199,  # It is still refused, now as a risk.
    "cluster stop": 2,  # It is still refused, now as the command and not as the name of a cluster.
    "cluster node drain": 2,  # It is still refused, now as the command and not as the name of a node.
    # These are invalid in both syntaxes and have no /option, so they get the Linux style's code for that.
    "cluster group --nonsense --output=json": 2,
    "cluster grup WEB": 2,
    "cluster monitor WEB": 2,
    "cluster nonsense nonsense": 2,
}
"""The commands that are meant to exit differently, with today's code."""

VERSION_OUTPUT = r"cluster /ver(sion)? --output json \| \.{} = "
CHANGED_OUTPUT = {
    "values": tuple(VERSION_OUTPUT.format(key) for key in ("level", "level_max", "version")),
    "tables": (
        r": cluster group list \| ",  # The command wins over a group with that name.
        r"\| Note: Node NODE1 is not an active member",  # These two are messages below a table, and were reworded.
        r"\| .* it was told to fail\.$",
    ),
}
"""Patterns of the table rows and JSON values that are meant to differ."""


def replay(release, scenarios, steps):
    program = [sys.executable, Path(__file__).with_name("replay_commands.py"), scenarios, json.dumps(steps)]
    return json.loads(subprocess.check_output(program, cwd="/", env={**os.environ, "PYTHONPATH": str(release)}))


@pytest.fixture(scope="module")
def old_and_new():
    old = released(PREVIOUS.commit)
    scenarios = old / "tests/cli/screens"
    return replay(old, scenarios, RENAMED), replay(REPOSITORY, scenarios, RENAMED | UPGRADE_STEPS)


def test_methods_keep_their_arguments(old_and_new):
    old, new = (each["arguments"] for each in old_and_new)

    assert "Group.move" in old
    del old["Cluster.adopt_defaults"]  # It was removed with 'cluster upgrade defaults'.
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
    changed = sorted(old - new)
    assert [line for line in changed if not any(re.search(pattern, line) for pattern in patterns)] == []
    assert [pattern for pattern in patterns if not any(re.search(pattern, line) for line in changed)] == []
