"""The words alone decide what a line means: not the cluster's objects, local files or a reachable service."""

import json

import pytest

from cluster_cli import completion
from cluster_cli.cluster_exe.syntax import parse
from cluster_cli.completion.names import FileNames
from tests.cli.syntax.test_linux_style import access, run

__all__ = ["access", "run"]

VERBS = ("list", "move", "start", "create", "delete")


@pytest.mark.parametrize("line", ["group move", "group start --online", "group create", "group delete --delete"])
def test_a_mistake_is_the_same_with_such_a_group_and_without_a_service(run, access, line):
    without_group = run(line)
    for name in VERBS:
        assert 0 == run(f"group create {name}").exit_code
    before = access.config()

    for result in (run(line), run(f"--socket missing {line}")):
        assert (2, without_group.stderr) == (result.exit_code, result.stderr)
    assert before == access.config()


def test_a_command_wins_over_an_object_with_its_name(run):
    run("group create list")

    assert run("group list").stdout == run("group list --all").stdout
    assert 6 == run("group list --socket missing").exit_code


@pytest.mark.parametrize("name", VERBS)
def test_both_syntaxes_reach_an_object_that_is_named_like_a_command(run, access, name):
    assert 0 == run(f"group {name} /create").exit_code

    assert run(f"group {name} /status").stdout.startswith(f"Listing status for resource group '{name}'")
    assert 0 == run(f"group set {name} Description=mine").exit_code
    assert "mine" == access.config().group_named(name).description


def test_a_path_that_is_spelled_like_an_option_stays_a_path(run):
    run("group create WEB")
    run("resource create APP --group WEB --type 'Generic Application' CommandLine=/bin/app")

    assert 0 == run("resource add-file APP /status -", input="x").exit_code
    assert "/status" in run("resource get APP").stdout
    assert "/no-such.xml cannot be read" in run("import /no-such.xml").stderr


@pytest.mark.parametrize("has_certificates", [False, True])
def test_a_comma_separates_clusters_whatever_certificates_exist(run, tmp_path, has_certificates):
    for name in ("a", "b", "a,b") if has_certificates else ():
        (tmp_path / "certs" / name).mkdir(parents=True)
    environment = {"CLUSSVC_CERTS": str(tmp_path / "certs")}

    assert ["a", "b"] == [*json.loads(run("/cluster:a,b /ver --output json", env=environment).stdout)]
    assert ["error"] == [*json.loads(run("""'/cluster:"a,b"' /ver --output json""", env=environment).stdout)]


@pytest.mark.parametrize(
    ("line", "cluster", "object_"),
    [
        ("token /list", None, "token"),
        ("token ci /create", None, "token"),
        ("patch /run /nodes:A", None, "patch"),
        ("postgresql group /status", None, "postgresql"),
        ("PROD operation /list", "PROD", "operation"),
        ("api /create /ipaddress:192.0.2.1", "api", "cluster"),
        ("/cluster:api group", "api", "group"),
    ],
)
def test_the_first_word_is_an_object_unless_the_line_creates_that_cluster(line, cluster, object_):
    invocation = parse(line.split())

    assert (cluster, object_) == (invocation.cluster, invocation.object)


def test_completion_follows_the_same_rule(tmp_path):
    socket = str(tmp_path / "missing")

    assert "/status" in completion.candidates(["resource", "add-checkpoint", "/"], socket)
    with pytest.raises(FileNames):
        completion.candidates(["resource", "add-checkpoint", "APP", "/sta"], socket)
