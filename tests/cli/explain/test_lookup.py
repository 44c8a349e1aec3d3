"""``cluster lookup`` explains codes without a running cluster."""

from __future__ import annotations

import json
import subprocess
import sys

import pytest
from click.testing import CliRunner, Result

from cluster_cli.main import main


@pytest.fixture(autouse=True)
def no_service(monkeypatch, tmp_path):
    monkeypatch.setenv("CLUSSVC_SOCKET", str(tmp_path / "absent"))


def lookup(*words: str) -> Result:
    return CliRunner().invoke(main, ["lookup", *words])


@pytest.mark.parametrize(
    ("pattern", "expected"),
    [
        ("No-Quorum", [("problem", "no-quorum"), ("error", "no-quorum"), ("risk", "no-quorum")]),
        ("quorum.trouble", [("log line", "quorum.trouble")]),
        ("copy:NODE2", [("warning", "copy")]),
        ("refused-subfolders-2", [("warning", "refused-subfolders-*")]),
        ("mariadb-cloned", [("fact", "mariadb-cloned")]),
        ("1069", [("event", "resource.failed")]),
        ("group.wanted_*line", [("event", "group.wanted_online"), ("event", "group.wanted_offline")]),
        ("5", [("load-balancing event", "nlb.started"), ("exit code", ""), ("cluster.exe status", "")]),
        ("1232", [("fact", "call-timed-out")]),
        ("229", [("cluster.exe status", "")]),
    ],
)
def test_entries_are_found_by_name_number_or_pattern(pattern, expected):
    entries = json.loads(lookup(pattern, "--output", "json").stdout)
    assert expected == [(entry["kind"], entry["name"]) for entry in entries]


def test_everything_is_listed_without_a_pattern():
    result = lookup()
    assert 0 == result.exit_code
    assert "node-down" in result.stdout and "group.moved" in result.stdout


def test_an_unknown_code_is_not_found():
    assert 4 == lookup("no-such-code").exit_code


def test_an_event_has_the_fields_of_its_fact():
    (entry,) = json.loads(lookup("copies.in-step", "--output", "json").stdout)
    assert ["in_sync", "lost", "resource"] == entry["fields"]


def test_the_meanings_are_loaded_only_when_the_command_runs():
    program = (
        "import sys, cluster_cli.main, cluster_cli.commands.diagnosis.lookup\n"
        "assert not {'clussvc.diagnostics.codes', 'cluster_cli.commands.diagnosis.meanings'} & sys.modules.keys()"
    )
    subprocess.run([sys.executable, "-c", program], check=True)
