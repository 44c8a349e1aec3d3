"""What users of systemctl, kubectl and docker type, and what their scripts expect."""

import json
import subprocess
import sys

import pytest

from tests.cli.syntax.test_linux_style import access, run

__all__ = ["access", "run"]


@pytest.fixture
def web(run):
    run("group create WEB --template application user=web address=10.0.0.60/24 program=/bin/app")


@pytest.mark.usefixtures("web")
def test_only_an_online_group_is_active(run):
    stopped = run("is-active --quiet WEB")
    assert (3, "") == (stopped.exit_code, stopped.output)

    assert 0 == run("enable --now WEB").exit_code
    assert 0 == run("is-active WEB").exit_code
    assert 2 == run("disable WEB").exit_code
    assert 0 == run("is-active WEB").exit_code


@pytest.mark.usefixtures("web")
@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("get all", "status"),
        ("show WEB", "group show WEB"),
        ("rm WEB --dry-run", "group delete WEB --dry-run"),
        ("property list", "config get"),
        ("help group", "group --help"),
        ("help group move", "group move --help"),
    ],
)
def test_habitual_lines_work(run, typed, meant):
    result, expected = run(typed), run(meant)

    assert (expected.exit_code, expected.output) == (result.exit_code, result.output)


@pytest.mark.parametrize("line", ["cat WEB", "constraint list", "frobnicate WEB", "-o json statsu"])
def test_an_unknown_verb_gets_one_line(run, line):
    result = run(line)

    assert result.exit_code == 2
    assert result.stderr.startswith("Error: There is no command") and result.stderr.count("\n") == 1


@pytest.mark.parametrize("option", ["-o json", "-ojson", "--output=json"])
def test_a_usage_error_is_also_json(run, option):
    result = run(f"group start WEB --timeout x {option}")

    assert (2, "bad-syntax") == (result.exit_code, json.loads(result.stdout)["error"]["code"])


def test_a_failed_creation_has_the_code_of_its_cause(run):
    result = run("create DEMO --address nonsense -o json")

    assert (2, "bad-address") == (result.exit_code, json.loads(result.stdout)["error"]["code"])
    assert result.stderr.count("\n") == 1


@pytest.mark.parametrize("line", ["template list", "group /?"])
def test_output_to_a_full_disk_is_an_error_without_a_traceback(line):
    with open("/dev/full", "w") as full:
        program = [sys.executable, "-m", "cluster_cli", *line.split()]
        result = subprocess.run(program, stdout=full, stderr=subprocess.PIPE, text=True, check=False)

    assert 1 == result.returncode
    assert result.stderr.startswith("Error: The output cannot be written") and result.stderr.count("\n") == 1
