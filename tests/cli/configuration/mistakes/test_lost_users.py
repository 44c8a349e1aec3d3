"""No change makes a program run as root by leaving its user out."""

import json

import pytest

from clussvc import api
from clussvc.admin.client import CommandRefused, connect
from clussvc.api.support.arguments import assigned
from cluster_cli.routing import run_linux_style
from tests.cli.configuration.linux_style import linux_style
from tests.cli.configuration.properties.test_values import apply
from tests.cli.configuration.test_restore import cluster

__all__ = ["cluster"]

PROGRAMS = {
    "Generic Application": "CommandLine=/bin/true",
    "Scheduled Task": "CommandLine=/bin/true Schedule=@daily",
    "Container": "Image=localhost/app:1",
    "Health Check": "Kind=command Target=/bin/true",
    "Notify Command": "OnOnline=/bin/true",
    "Generic Script": "ScriptFilepath=/opt/app.py",
}
WITHOUT_USER = "groups: {WEB: {Resources: {APP: {Type: Generic Application, Parameters: {CommandLine: /bin/true%s}}}}}"


def create(cluster, type_name, values):
    linux_style(cluster, f"resource create P --group WEB --type '{type_name}' {values}")


def assert_refused(cluster, line):
    before = cluster.access.config().resources
    assert "User=root" in linux_style(cluster, line, status=2)
    assert cluster.access.config().resources == before


@pytest.mark.parametrize("type_name", PROGRAMS)
def test_a_user_is_given_up_only_by_naming_root(cluster, type_name):
    create(cluster, type_name, f"{PROGRAMS[type_name]} User=nobody")

    assert_refused(cluster, "resource unset P User")
    assert_refused(cluster, "resource set P user=")

    linux_style(cluster, "resource set P User=root")
    linux_style(cluster, "resource unset P User")


def test_no_route_takes_a_user_away(cluster):
    backup, export = cluster.backup(), cluster.directory / "export.yaml"
    linux_style(cluster, f"config export {export}")
    linux_style(cluster, "resource set APP User=nobody")

    assert_refused(cluster, "resource unset APP User --dry-run")
    assert_refused(cluster, "config undo last --force")
    assert_refused(cluster, f"config restore {backup} --force")
    assert_refused(cluster, f"config apply {export} --prune --force")
    assert_refused(cluster, f"config apply {cluster.file(WITHOUT_USER % ', User: null')} --force")
    assert "User=root" in cluster("res APP /priv User /usedefault", status=87)
    assert cluster.resource("APP").private["User"] == "nobody"

    apply(cluster, WITHOUT_USER % ", User: root")


@pytest.mark.parametrize("removal", [api.resource.delete("APP"), api.resource.rename("APP", "OLD")])
def test_a_batch_cannot_replace_a_program_by_one_without_a_user(cluster, removal):
    def replacement(*values):
        private = [assigned("CommandLine", "/bin/true"), *values]
        return api.cluster.change_many(
            [removal, api.resource.create("app", "Generic Application", "WEB", False, [], private)]
        )

    linux_style(cluster, "resource set APP User=nobody")
    with connect(None, socket_path=cluster.socket) as client:
        with pytest.raises(CommandRefused) as refused:
            client.send(replacement())
        client.send(replacement(assigned("User", "root")))

    assert refused.value.report.code == "user-removed"


def test_an_unprivileged_default_may_apply_again(cluster):
    create(cluster, "Message Trigger", "CommandLine=/bin/true Queue=q User=daemon")
    linux_style(cluster, "resource unset P User")

    assert_refused(cluster, "resource set P User=")


def test_a_check_that_runs_no_command_needs_no_user(cluster):
    create(cluster, "Health Check", "Kind=command Target=/bin/true User=nobody")

    linux_style(cluster, "resource set P Kind=tcp Target=127.0.0.1:80 User=")


@pytest.mark.parametrize("option", ["--user=1000", "--user 1000", "-u 1000:1000", "-u1000"])
def test_the_user_among_the_options_of_a_container_counts(cluster, option):
    create(cluster, "Container", f"Image=localhost/app:1 'Options=--init {option}'")

    assert_refused(cluster, "resource set P Options=--init")
    linux_style(cluster, "resource set P Options=--init User=1000")


def test_a_container_keeps_its_confinement_unless_other_options_are_given(cluster):
    create(cluster, "Container", "Image=localhost/app:1 User=1000 Options=--cap-drop=all")

    assert "--cap-drop=all" in linux_style(cluster, "resource unset P Options", status=2)
    linux_style(cluster, "resource set P Options=--privileged=false")
    linux_style(cluster, "resource unset P Options")


def test_validation_lists_what_runs_as_root(cluster):
    def listed():
        run_linux_style(["validate", "--output", "json", "--socket", cluster.socket])
        results = json.loads(cluster.capsys.readouterr().out)
        return {result["object"]: result["level"] for result in results if result["code"] == "runs-as-root"}

    create(cluster, "Health Check", "Kind=tcp Target=127.0.0.1:80")
    assert listed() == {"APP": "warning"}
    linux_style(cluster, "resource set APP User=root")
    assert listed() == {"APP": "pass"}
    linux_style(cluster, "resource set APP User=nobody")
    assert listed() == {}


def test_a_program_cannot_lose_its_user_by_taking_another_name(cluster):
    linux_style(cluster, "resource set APP User=nobody")
    creation = api.resource.create(
        "APP2", "Generic Application", "WEB", False, [], [assigned("CommandLine", "/bin/true")]
    )
    with connect(None, socket_path=cluster.socket) as client, pytest.raises(CommandRefused) as refused:
        client.send(api.cluster.change_many([api.resource.delete("APP"), creation]), accept=["all"])
    assert refused.value.report.code == "user-removed"
