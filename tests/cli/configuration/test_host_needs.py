"""What the resources of a configuration need from a node's host."""

from __future__ import annotations

from clussvc.admin.server import AdminServer
from clussvc.insight.host.needs import node_needs
from cluster_cli.lab.cluster import run_cli
from tests.cli.fake_access import FakeAccess


def test_a_database_needs_its_default_port_and_its_floating_address(tmp_path):
    access, socket = FakeAccess(), tmp_path / "admin.sock"
    with AdminServer(access, str(socket)):
        done = run_cli(
            socket, ("group", "SQL", "/create", "/template:postgresql-copies", "address=10.77.0.9/24", "password=x")
        )
    assert done.returncode == 0, done.stdout + done.stderr
    config = access.config()

    needs = node_needs(config, next(iter(config.nodes.values())), admin_port=0, watchdog="", self_fence=False)

    assert (needs.floating, list(needs.servers)) == (("10.77.0.9",), ["PostgreSQL"])
    assert {(each.protocol, each.number) for each in needs.ports} == {("udp", 7400), ("tcp", 7400), ("tcp", 5432)}
