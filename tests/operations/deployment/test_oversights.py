"""Likely mistakes in a deployed file, and what the difference shows."""

import json

import pytest

from clussvc.admin.server import AdminServer
from clussvc.state.resources.shell_syntax import shell_problem
from clussvc.state.updates import SetResourceProperties
from cluster_cli import streams
from tests.operations.harness import run_command
from tests.operations.scenarios.deployment import Releases


@pytest.fixture
def releases():
    return Releases()


@pytest.fixture
def deploy(tmp_path, releases):
    def run(*words, typed=True, **parameters):
        entry = {"Type": "Generic Application"} if typed else {}
        entry["Parameters"] = {"CommandLine": "/v1", **parameters}
        file = tmp_path / "web.yaml"
        file.write_text(json.dumps({"groups": {"WEB": {"MinHealthyTime": 0, "Resources": {"App": entry}}}}))
        return run_command(tmp_path, "deploy", str(file), *words)

    with AdminServer(releases, tmp_path / "s"):
        yield run


@pytest.mark.parametrize("line", ['a "b" && c', "a;b", "a 2>b", "a\nb", "a \\\n b", "A='1' b", "a :$PORT", "rm a/*"])
def test_shell_syntax_is_found(line):
    assert "Use sh -" in shell_problem(line)


@pytest.mark.parametrize("line", ["sh -c 'a &&\nb'\n", r'a "\" $B" \; "&&"', "env A=1 b:c() *:80", "http://a/?b&c"])
def test_literal_words_pass(line):
    assert not shell_problem(line)


@pytest.mark.parametrize("name", ["ReleaseCommand", "CommandLine", "ReadinessCheck"])
def test_shell_syntax_is_refused(deploy, name):
    refused = deploy(**{name: "a && b"})
    assert refused.exit_code and "pass it literally" in refused.stderr
    assert deploy("--dry-run", **{name: ["sh", "-c", "a && b"]}).exit_code == 0


@pytest.mark.parametrize("hooks", [{}, {"ReleaseCommand": "/migrate"}])
def test_a_file_that_drops_the_user_is_refused_even_with_force(deploy, hooks):
    deploy(User="nobody", **hooks)
    refused = deploy("--force", **hooks)
    assert refused.exit_code and "User=root" in refused.stderr
    assert deploy(User="root", **hooks).exit_code == 0


def test_a_rollback_to_a_revision_without_a_user_is_refused_until_root_is_named(deploy, tmp_path):
    deploy()
    deploy(User="nobody")
    refused = run_command(tmp_path, "deploy", "rollback", "WEB", "--force")
    assert refused.exit_code and "User=root" in refused.stderr

    assert deploy(User="root").exit_code == 0
    assert run_command(tmp_path, "deploy", "rollback", "WEB", "--to", "1").exit_code == 0


def test_a_failed_deployment_that_adds_a_user_is_reverted(deploy, releases):
    deploy()
    assert deploy(CommandLine="/bad", User="nobody").exit_code != 0
    assert releases.config().resource_named("App").private == {"CommandLine": "/v1"}


def test_a_forgotten_variable_is_refused(deploy):
    assert "still has ${V}; add --var" in deploy(CurrentDirectory="/${V}").stderr
    assert "still has ${V}; add --var" in deploy(CommandLine=["/srv/${V}/run", "-v"]).stderr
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


def test_a_stored_mistake_blocks_neither_other_changes_nor_a_rollback(deploy, releases, tmp_path):
    deploy()
    stored = {"CommandLine": "/v1 *.log"}
    program = releases.config().resource_named("App")
    releases.execute(SetResourceProperties(resource=program.id, private=stored))
    run_command(tmp_path, "resource", "restart", "App")

    assert deploy(**stored, Environment=["A=1"]).exit_code == 0
    assert deploy(CommandLine="/v2").exit_code == 0
    assert deploy(**stored).exit_code != 0
    assert run_command(tmp_path, "deploy", "rollback", "WEB").exit_code == 0
    assert releases.config().resource_named("App").private["CommandLine"] == "/v1 *.log"


def test_a_program_that_is_renamed_in_the_file_keeps_its_user(deploy, tmp_path):
    deploy(User="nobody")
    file = tmp_path / "web.yaml"
    file.write_text(file.read_text().replace('"App"', '"App2"').replace(', "User": "nobody"', ""))
    refused = run_command(tmp_path, "deploy", str(file), "--prune")
    assert refused.exit_code and "User=root" in refused.stderr
