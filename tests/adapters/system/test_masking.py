"""Cutting text without exposing a part of a secret."""

import ast
import io
import random
import re
import string
from pathlib import Path

import pytest

import clussvc
from clussvc.model.security.redaction import Redactor
from clussvc.monitor.fencing.agent_run import run_agent
from clussvc.plugin.masking import head, last_line, read_tail, tail
from clussvc.rollouts.patching.node import jobs
from clussvc.system import masking

SECRET = "QWERTZUIOP"
LONG = "".join(random.Random(1).choices(string.ascii_uppercase, k=300))
PRINTED = re.compile(r"\.(output|stderr|stdout)\b|last_output\(|describe_error\(|plain_text\(")


@pytest.fixture(autouse=True)
def fresh_process(monkeypatch):
    """Other tests run jobs and hooks in this process, which then remembers their requests."""
    monkeypatch.setattr(masking, "_known", masking._Knowledge())


def know(values, *marked):
    masking.know_properties("app", masking.Properties(values, marked, ["shop"]))


@pytest.mark.parametrize(
    "values",
    [
        {"SecretEnvironment": (f"S={SECRET}",)},
        {"SecretConfigFiles": (f"/run/a\npassword: {SECRET}\n",)},
        {"Marked": SECRET},
        {"Marked": f'{{"password": "{SECRET}"}}'},
        {"Password": SECRET},
        {"Url": f"postgres://app:{SECRET}@db"},
    ],
)
@pytest.mark.parametrize("knows_marks", [True, False])
def test_no_cut_leaves_a_part_of_a_secret(values, knows_marks):
    if knows_marks:
        know(values, "marked")
    else:
        masking.protect_request({"resources": [values]})
    text = f"it got {SECRET} and ended"
    for length in range(len(text) + 1):
        file = io.BytesIO(text.encode())
        for cut in (head(text, length), tail(text, length), read_tail(file, length)):
            assert len(cut) <= length
            assert not re.search("[A-Z]", cut.replace(SECRET, ""))


def test_a_cut_does_not_hide_the_pattern_of_an_unknown_secret():
    assert "*** end" == tail("prog --password UNKNOWN end", 9)
    assert "db://app:***" == head("db://app:UNKNOWN@host", 13)


def test_the_last_line_may_end_a_secret():
    know({"Password": "FIRST\nLAST"})
    assert "*** end" == last_line("got FIRST\nLAST end")


def test_names_of_objects_and_forgotten_secrets_are_not_masked():
    know({"Password": "shop", "Token": SECRET})
    assert "shop ***" == masking.redactor().redact(f"shop {SECRET}")
    masking.know_properties("app")
    assert SECRET == masking.redactor().redact(SECRET)


@pytest.mark.parametrize("others", [0, 500])
def test_the_remains_of_a_secret_that_somebody_else_has_cut_are_masked(others):
    redactor = Redactor([LONG, "port = 5432, host = db.example.com", *(f"{n:020}x" for n in range(others))])
    assert "a: *** b ***. db.example.com" == redactor.by_value(f"a: {LONG[-16:]} b {LONG[:200]}. db.example.com")


def test_overlapping_secrets_are_masked_together():
    assert "a *** b" == Redactor(["ABCDEFGH", "EFGHIJKL"]).by_value("a ABCDEFGHIJKL b")


def test_a_fence_agents_error_is_masked_before_it_is_cut(tmp_path):
    agent = tmp_path / "agent"
    agent.write_text(f"#!/bin/sh\nprintf '%0294d {SECRET}' 0\n")
    agent.chmod(0o755)
    assert " ***" == run_agent(str(agent), {"password": SECRET}, timeout_ms=30_000).error_text.lstrip("0")


def test_the_end_of_a_patch_log_has_no_part_of_a_secret(tmp_path):
    know({"Password": SECRET})
    (tmp_path / "log").write_text(SECRET + "." * (jobs.OUTPUT_BYTES - 5))
    assert "***" == jobs._last_output(tmp_path / "log").rstrip(".")


def test_what_a_program_printed_is_not_cut_by_a_slice():
    root = Path(clussvc.__file__).parent
    sliced = []
    for path in (*root.rglob("*.py"), *root.parent.glob("resource_scripts/*.py")):
        source = path.read_text()
        for node in ast.walk(ast.parse(source)) if PRINTED.search(source) else ():
            if isinstance(node, ast.Subscript) and isinstance(node.slice, ast.Slice):
                text = ast.unparse(node.value)
                if PRINTED.search(text) and not re.search(r"split|findall", text):
                    sliced.append(f"{path.name}: {ast.unparse(node)}")

    # This one is never shown: it marks a position in the output.
    assert ["transfer.py: resource.last_output()[-200:]"] == sliced, "Use masking.head or masking.tail."
