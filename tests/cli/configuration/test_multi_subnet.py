"""Multi-subnet groups on the command line: wrong dependencies, mistyped addresses, status and validation."""

from dataclasses import replace

import pytest
from click.testing import CliRunner

from clussvc.model.facts.resources.details import IdleAlternative
from clussvc.model.facts.resources.readiness import NoInterfaceInSubnet
from clussvc.model.states import ResourceState
from cluster_cli.main import main
from tests.cli.configuration.test_restore import cluster

__all__ = ["cluster"]

CREATE = "/create /node:NODE1 /template:application user=web program=serve address="
NOT_CONFIRMED = 1223 % 256


@pytest.fixture
def routed(cluster):
    """NODE1 and NODE2 are in 10.77.1.0/24, and NODE3 is in 10.77.2.0/24. W has both subnets, and N no dependency."""
    config = cluster.access.config()
    nodes = {key: replace(one, addresses=(f"10.77.{1 + key // 3}.1{key}",)) for key, one in config.nodes.items()}
    cluster.access._config = replace(config, nodes=nodes)
    for node in nodes.values():
        cluster.access.report_interfaces(node.name, "")
    assert "none of" not in cluster(f"group W {CREATE}10.77.1.50/24,10.77.2.50/24")
    cluster("group W /online", "res N /create /group:W /type:'Network Name' /priv Name=www")
    return cluster


@pytest.mark.parametrize(
    ("line", "problem"),
    [
        ("res N '/setdependency:[W IP 1] and [W IP 2]'", "Group W could not run on any node"),
        ("res N '/adddep:W IP 1'", "Group W could no longer run on NODE3"),
        ("res 'W Program' '/setdependency:[W IP 1] and [W IP 2]'", "Group W could not run on any node"),
        ("res 'W Program' '/removedep:W IP 2'", "Group W could not run on any node"),
    ],
)
def test_a_dependency_that_excludes_nodes_needs_a_confirmation(routed, line, problem):
    before = routed.access.config().resources
    output = routed(line, status=NOT_CONFIRMED)
    assert problem in output and "[W IP 1] or [W IP 2]" in output
    assert before == routed.access.config().resources

    routed(f"{line} /yes")
    assert before != routed.access.config().resources


def test_the_other_syntax_needs_force(routed):
    runner, line = CliRunner(env={"CLUSSVC_SOCKET": routed.socket}), ["resource", "add-dependency", "N", "W IP 1"]
    assert "add --force" in runner.invoke(main, line).output
    assert not routed.resource("N").depends_on
    assert 0 == runner.invoke(main, [*line, "--force"]).exit_code


def test_correct_dependencies_need_no_confirmation(routed):
    routed("res N '/setdependency:[W IP 1] and [W IP 2]' /yes")
    for line in ("res N '/setdependency:[W IP 1] or [W IP 2]'", "res N '/adddep:W Program'"):
        assert "Warning" not in routed(line)


def test_validation_names_the_wrong_dependency(routed):
    routed("res N '/setdependency:[W IP 1] and [W IP 2]' /yes")
    problem = NoInterfaceInSubnet(address="10.77.2.50", host_prefix=32)
    routed.access.replies["NODE1"] = {"problems": {"W IP 2": [problem]}}
    output = " ".join(routed("validate W", status=13).split())
    assert "[W IP 1] or [W IP 2]" in output and "dependency of N" in output and "/removeowner" not in output


def test_a_mistyped_address_is_pointed_out(routed):
    output = routed(f"group X {CREATE}10.77.1.55/24,10.77.20.55/24")
    assert "10.77.20.55 of X IP 2 is on none of the cluster's networks (10.77.1.0/24, 10.77.2.0/24)" in output


def test_status_lists_only_the_address_of_the_owner(routed):
    config, idle = routed.access.config(), routed.resource("W IP 2")
    idle = replace(idle, state=ResourceState.OFFLINE, detail=IdleAlternative())
    routed.access._config = replace(config, resources={**config.resources, idle.id: idle})
    output = CliRunner(env={"CLUSSVC_SOCKET": routed.socket}).invoke(main, ["status"]).output
    assert "10.77.1.50" in output and "10.77.2.50" not in output
