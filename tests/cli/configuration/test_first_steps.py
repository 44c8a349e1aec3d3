"""The options that let the commands of the tutorials be pasted without a pause between them."""

import json

from clussvc.admin.server import AdminServer
from clussvc.model.errors import ClusterError
from cluster_cli.commands.services import group_creation
from cluster_cli.exit_codes import ExitCode
from cluster_cli.routing import run_linux_style
from tests.cli.configuration.linux_style import linux_style
from tests.cli.configuration.test_restore import cluster
from tests.cli.fake_access import FakeAccess

__all__ = ["cluster"]

CREATE = "group create SHOP --template application user=web program=/bin/true address=10.0.0.60/24 --start"


def test_a_template_is_created_and_started_with_one_command(cluster):
    (group,) = json.loads(linux_style(cluster, f"{CREATE} --wait -o json"))

    assert (group["name"], group["state"]) == ("SHOP", "Online")


def test_a_dry_run_includes_the_start(cluster):
    with_start = linux_style(cluster, f"{CREATE} --dry-run")

    assert with_start != linux_style(cluster, f"{CREATE.removesuffix('--start')} --dry-run")
    assert cluster.group("SHOP") is None


def test_a_group_that_fails_validation_is_not_started(cluster, monkeypatch):
    finding = {"level": "fail", "text": "The program is missing on NODE2."}
    monkeypatch.setattr(group_creation, "_findings", lambda session, groups: [finding])

    output = linux_style(cluster, CREATE, status=1)

    assert "missing on NODE2" in output and "was created, but not started" in output
    assert not cluster.group("SHOP").persistent_state


def test_a_group_whose_validation_times_out_is_reported_as_created(cluster, monkeypatch):
    def time_out(session, groups):
        raise ClusterError("connection-lost", "The service did not answer.")

    monkeypatch.setattr(group_creation, "_findings", time_out)

    output = " ".join(linux_style(cluster, CREATE, status=ExitCode.UNFINISHED).split())

    assert "did not answer" in output and "'SHOP' was created" in output and "cluster validate SHOP" in output
    assert not cluster.group("SHOP").persistent_state


def test_an_empty_group_cannot_be_started(cluster):
    assert "--template" in linux_style(cluster, "group create SHOP --start", status=2)
    assert cluster.group("SHOP") is None


def test_node_add_waits_for_a_service_that_is_still_starting(tmp_path, monkeypatch, capsys):
    socket = str(tmp_path / "admin.sock")
    server = AdminServer(FakeAccess(), socket)

    def start_service(connection, seconds):
        server.__enter__()

    monkeypatch.setattr("clussvc.plugin.commands.session._SessionConnection.sleep", start_service)
    code = run_linux_style(["node", "add", "NODE4", "--wait", "--socket", socket])

    assert code == 0
    server.__exit__(None, None, None)
    assert "cluster join" in capsys.readouterr().out
