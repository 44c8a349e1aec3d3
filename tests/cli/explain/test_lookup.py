"""``cluster lookup`` explains codes without a running cluster."""

from __future__ import annotations

import json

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
        ("No-Quorum", [("problem", "no-quorum")]),
        ("1069", [("event", "resource.failed")]),
        ("group.wanted_*", [("event", "group.wanted_online"), ("event", "group.wanted_offline")]),
        ("5", [("exit code", ""), ("cluster.exe status", "")]),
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
