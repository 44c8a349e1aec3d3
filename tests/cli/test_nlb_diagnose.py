"""What ``nlb diagnose`` reports about hosts on other nodes that return no status."""

import pytest
from click.testing import CliRunner

from clussvc.admin.server import AdminServer
from tests.cli.fake_access import FakeAccess
from tests.cli.test_screens import PROGRAMS


@pytest.mark.parametrize(
    "reply",
    [
        {"status": {}, "detail": "The host did not answer in time"},
        {"status": {}, "silent": "it is busy with other queries"},
    ],
    ids=["stalled host", "busy node"],
)
def test_a_silent_host_is_a_finding(reply, tmp_path):
    access, socket = FakeAccess(), tmp_path / "admin.sock"
    access.replies["NODE3"] = reply
    runner = CliRunner(env={"CLUSSVC_SOCKET": str(socket), "XDG_CONFIG_HOME": str(tmp_path), "CLUSSVC_CERTS": None})
    with AdminServer(access, socket):
        runner.invoke(PROGRAMS["nlb"], ["create", "FARM", "/ip:10.0.0.200", "/mask:24", "/hosts:NODE2,NODE3"])
        runner.invoke(PROGRAMS["cluster"], ["group", "FARM", "/online"])
        result = runner.invoke(PROGRAMS["nlb"], ["diagnose", "FARM"])

    assert result.exit_code == 235, result.output
    assert "The host NODE3 did not answer" in result.output
    assert "NODE2" not in result.output
