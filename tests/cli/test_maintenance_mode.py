"""Commands in maintenance mode."""

import pytest

from clussvc.admin.server import AdminServer
from clussvc.groups.planning.planner import plan
from clussvc.state.updates import AssignGroup, ConfirmNodeDown
from cluster_cli.lab.cluster import run_cli
from tests.cli.fake_access import FakeAccess


@pytest.mark.parametrize("online", [("group", "G", "/online"), ("res", "R", "/online")])
def test_a_group_in_maintenance_mode_can_be_brought_online_after_its_node_died(online, tmp_path):
    access, socket = FakeAccess(), tmp_path / "admin.sock"
    with AdminServer(access, str(socket)):
        for words in (
            ("group", "G", "/create"),
            ("res", "R", "/create", "/group:G", "/type:Generic Application", "/priv", "CommandLine=sleep 9"),
            ("group", "G", "/online:NODE2"),
            ("group", "G", "/hold:1h"),
        ):
            assert run_cli(socket, words).returncode == 0
        assert list(access.config().holds_left.values()) == [3_600_000]
        access.hold = True  # From here on the real planner decides.
        node = access.config().node_named("NODE2")
        access.execute(ConfirmNodeDown(node=node.id))
        assert not assigned(access)
        run_cli(socket, (*online, "/wait:0"))
    assert assigned(access)


def assigned(access):
    group = access.config().group_named("G")
    return group.id in [each.group for each in plan(access.config(), now_ms=0).updates if isinstance(each, AssignGroup)]
