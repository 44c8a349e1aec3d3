"""Every problem code that suggests a command has a case, in this directory or in a system suite."""

from __future__ import annotations

import importlib
import re
from pathlib import Path

import pytest

from tests.cli.next_steps.scan import suggesting_codes, suggesting_codes_of

ROOT = Path(__file__).parents[3]
WITHOUT_COMMAND = {
    "disk-error",
    "disk-full",
    "disk-stuck",
    "duty-unmet",
    "host-warning",
    "link-failed",
    "listener-failed",
    "maybe-active",
    "node-excluded",
    "pacemaker-running",
    "single-point-of-failure",
}
"""The search cannot rule a command out for these, but their next steps have none."""
NOT_SHOWN = {
    "host-requirement": "'sysctl --system' would change the kernel of the machine that runs the tests",
    "watchdog": "needs systemd on a machine with a watchdog",
    "quorum-paths": "'multipath -ll' needs a machine with multipath-tools and a failed path",
    "no-common-network": "only names the commands for a manual setup",
    "not-a-member": "refers to the status of a peer that is connected but sends no heartbeats",
    "owner-inactive": "refers to the status of a peer that is connected but sends no heartbeats",
}
"""The codes whose command no test runs, each with the reason."""


def covered_codes():
    codes = set()
    for path in (*(ROOT / "tests").rglob("test_*.py"), *(ROOT / "tests").rglob("check_*.py")):
        if re.search(r"(@|mark\.)covers\(", path.read_text()):
            module = importlib.import_module(".".join(path.relative_to(ROOT).with_suffix("").parts))
            tests = [test for name, test in vars(module).items() if name.startswith("test_")]
            codes |= {code for test in tests for mark in marks_of(test) if mark.name == "covers" for code in mark.args}
    return codes


def marks_of(test):
    for mark in getattr(test, "pytestmark", ()):
        yield mark
        if mark.name == "parametrize":
            for case in mark.args[1]:
                yield from getattr(case, "marks", ())


def test_every_code_that_suggests_a_command_has_a_case():
    suggesting = suggesting_codes()
    covered = covered_codes()
    assert sorted(suggesting - covered) == sorted({*WITHOUT_COMMAND, *NOT_SHOWN})
    assert not covered - suggesting, "the search overlooks these codes"


@pytest.mark.parametrize(
    ("body", "is_found"),
    [
        ('return Problem(code="disk-low", next_step=advice("", "status"))', True),
        ('step = "Run: cluster status"; return node.warning("disk-low", "", step)', True),
        ('return node.warning("disk-low", "", remedy())', True),
        ('step = remedy(); step = "Free space."; return node.warning("disk-low", "", step)', False),
    ],
)
def test_the_search_follows_a_remedy_to_its_command(tmp_path, body, is_found):
    path = tmp_path / "rule.py"
    path.write_text(f"def remedy(): return command('status')\ndef rule(node): {body}\n")
    assert suggesting_codes_of(path) == ({"disk-low"} if is_found else set())
