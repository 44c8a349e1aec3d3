"""Likely mistakes in a deployed file, and what the difference shows."""

import json

import pytest

from clussvc.admin.server import AdminServer
from clussvc.resource_manager.shell_syntax import shell_problem
from cluster_cli import streams
from tests.operations.harness import run_command
from tests.operations.scenarios.deployment import Releases


@pytest.fixture
def deploy(tmp_path):
    def run(*words, typed=True, **parameters):
        entry = {"Type": "Generic Application"} if typed else {}
        entry["Parameters"] = {"CommandLine": "/v1", **parameters}
        file = tmp_path / "web.yaml"
        file.write_text(json.dumps({"groups": {"WEB": {"MinHealthyTime": 0, "Resources": {"App": entry}}}}))
        return run_command(tmp_path, "deploy", str(file), *words)

    with AdminServer(Releases(), tmp_path / "s"):
        yield run


@pytest.mark.parametrize("line", ['a "b" && c', "a;b", "a 2>b", "a\nb", "a \\\n b", "A='1' b", "a :$PORT", "rm a/*"])
def test_shell_syntax_is_found(line):
    assert "Use sh -" in shell_problem(line)


@pytest.mark.parametrize("line", ["sh -c 'a &&\nb'\n", r'a "\" $B" \; "&&"', "env A=1 b:c() *:80", "http://a/?b&c"])
def test_literal_words_pass(line):
    assert not shell_problem(line)


def test_shell_syntax_is_refused_in_a_hook_and_noted_in_a_command_line(deploy):
    refused = deploy(ReleaseCommand="a && b")
    assert refused.exit_code and "pass it literally" in refused.stderr
    noted = deploy(CommandLine="a :$PORT", ReleaseCommand=["sh", "-c", "a && b"])
    assert noted.exit_code == 0 and "unquoted $" in noted.stderr


@pytest.mark.parametrize("hooks", [{}, {"ReleaseCommand": "/migrate"}])
def test_a_lost_user_needs_force_unless_an_earlier_release_accepted_the_file(deploy, hooks):
    deploy(User="nobody", **hooks)
    assert "loses" not in deploy("--dry-run", User="root", **hooks).output
    result = deploy(**hooks)
    assert "will run as root" in result.stderr
    assert bool(result.exit_code) == bool(hooks)
    assert deploy("--force", **hooks).exit_code == 0


def test_a_forgotten_variable_is_refused_before_hooks(deploy):
    assert "still has ${V}; add --var" in deploy(CurrentDirectory="/${V}", PrepareCommand="/fetch").stderr
    assert deploy("--dry-run", CurrentDirectory="/${V}").exit_code == 0
    assert deploy("--dry-run", PrepareCommand="sh -c 'ls ${HOME}'").exit_code == 0


def test_a_difference_that_ends_with_a_shortened_value_is_printed(deploy):
    deploy()
    assert "~ resource App" in deploy(CommandLine="/v2" * 50).stdout


def test_an_entry_without_a_type_removes_nothing(deploy):
    deploy(Environment=["A=1"])
    assert "Nothing needs" in deploy(typed=False).stdout


def test_a_changed_password_is_named_and_not_shown(deploy):
    def variables(number):
        return [f"A={number}", f"DB_PASSWORD=hunter{number}", f"URL=pg://a:hunter{number}@b", "MY_PASSWORD=hunter0"]

    deploy(Environment=variables(1))
    shown = deploy("--dry-run", Environment=variables(2)).stdout
    assert "Environment.DB_PASSWORD" in shown and "Environment.URL" in shown, shown
    assert "hunter" not in shown and "MY_PASSWORD" not in shown


@pytest.mark.parametrize("text", ["", "select 1"])
def test_waiting_input_is_noticed_and_not_consumed(tmp_path, monkeypatch, text):
    (tmp_path / "input").write_text(text)
    with (tmp_path / "input").open() as stream:
        monkeypatch.setattr("sys.stdin", stream)
        assert streams.has_input() == bool(text)
        assert stream.read() == text


def test_a_task_keeps_the_command_line_that_an_earlier_release_accepted(deploy, tmp_path):
    deploy()
    values = ("CommandLine=/usr/bin/find /tmp -name *.log", "Schedule=@daily")
    created = run_command(tmp_path, "resource", "create", "Job", "--group", "WEB", "--type", "Scheduled Task", *values)
    assert created.exit_code == 0, created.output
