"""The commands in the test scenarios of earlier releases have the same exit codes, tables and JSON with this one."""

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
from tests.releases.released import RELEASES, released

pytestmark = pytest.mark.suite("compatibility")

CORRECTED_SINCE_0_2_0 = {
    # 0.2.0 ignored /template without /create, and reported that the group does not exist.
    "cluster group SQL2 /template:postgresql": 87,
    # 0.2.0 refused host prefixes. The scenario's next attempt to create IP finds that it now exists.
    "cluster res IP2 /priv Address=192.0.2.9 SubnetMask=32": 0,
    'cluster res IP /create /group:WEB /type:"IP Address" /priv Address=10.0.0.50 SubnetMask=255.255.255.255': 0,
    'cluster res IP /create /group:WEB /type:"IP Address" /priv Address=10.0.0.50 SubnetMask=255.0.0.0': 193,
}
CORRECTED_SINCE_0_3_0 = {
    # Scripts from Windows add nodes that are possible owners already. That now passes with a note.
    "cluster res R /addowner:NODE2": 0,
}
COMMANDS_SINCE_0_3_0 = {
    # 0.3.0 answered these with a usage error and a hint. They are commands now, and change 5 cannot be undone.
    "cluster group list": 0,
    "cluster health": 0,
    "cluster status group": 0,
    "cluster undo 5": 1,
}
CORRECTED_EXIT_CODES = {
    "0.2.0": CORRECTED_SINCE_0_2_0 | CORRECTED_SINCE_0_3_0,
    "0.3.0": CORRECTED_SINCE_0_3_0 | COMMANDS_SINCE_0_3_0,
    "0.4.0": {},
}

VERSION_OUTPUT = r"cluster /ver(sion)? --output json \| \.{} = "
CHANGED_SINCE_0_3_0 = (
    # Notes, not rows. They suggest the Linux-style command now.
    "Note: The cluster has two votes",
    "Note: The agent will .* check that with",
    r"cluster restype.* \| .* General ",  # The class is "Unknown" again, as in 0.2.0.
)
NEW_DELAY_ROW = r"\| S +\w+ +FailoverDelay +0$"
"""New groups have the default ``measured``. Those from before an upgrade keep 0."""
CHANGED_VALUES = (
    *(VERSION_OUTPUT.format(key) for key in ("level", "level_max", "version")),
    r"(all.yaml /prune /yes|group G /prop) --output json \| \.(values\.old|value) = '0'$",  # The same default.
)
CHANGED_OUTPUT = {
    "0.3.0": {"tables": (*CHANGED_SINCE_0_3_0, NEW_DELAY_ROW), "values": CHANGED_VALUES},
    "0.4.0": {"tables": (NEW_DELAY_ROW,), "values": CHANGED_VALUES},
}
"""Patterns of the table rows and JSON values of each release that are meant to differ."""


def replay(release, scenarios):
    program = [sys.executable, Path(__file__).with_name("replay_commands.py"), scenarios]
    return json.loads(subprocess.check_output(program, cwd="/", env={**os.environ, "PYTHONPATH": str(release)}))


@pytest.fixture(scope="module", params=RELEASES[1:], ids=lambda release: release.version)
def release(request):
    return request.param


@pytest.fixture(scope="module")
def old_and_new(release):
    old = released(release.commit)
    return replay(old, old / "tests/cli/screens"), replay(REPOSITORY, old / "tests/cli/screens")


def test_methods_keep_their_arguments(old_and_new):
    old, new = (each["arguments"] for each in old_and_new)

    assert "Group.move" in old
    assert {method: new.get(method, [])[: len(arguments)] for method, arguments in old.items()} == old


def test_answers_and_json_output_keep_their_keys(old_and_new):
    old, new = (set(each["keys"]) for each in old_and_new)

    assert len(old) > 100
    assert sorted(old - new) == []


def test_commands_keep_their_exit_codes(old_and_new, release):
    old, new = (each["exit_codes"] for each in old_and_new)

    assert len(old) > 100
    changed = {command.partition(": ")[2]: new[command] for command, code in old.items() if code != new[command]}
    assert changed == CORRECTED_EXIT_CODES[release.version]


@pytest.mark.parametrize("release", RELEASES[2:], ids=lambda release: release.version, indirect=True)
@pytest.mark.parametrize("part", ["tables", "values", "types"])
def test_tables_and_json_are_those_of_the_release(old_and_new, release, part):
    """Compare the rows of cluster.exe tables, the values in JSON output, and the types in the answers of Pyro5."""
    old, new = (set(each[part]) for each in old_and_new)

    assert len(old) > 300
    patterns = CHANGED_OUTPUT[release.version].get(part, ())
    assert_exactly_exempt(sorted(old - new), {pattern: re.compile(pattern).search for pattern in patterns})
