"""Operations on three real nodes on loopback addresses."""

from __future__ import annotations

import pytest

from clussvc import api
from clussvc.admin.client import connect
from clussvc.admin.operations.client import follow, perform
from clussvc.api.support.arguments import assigned
from tests.adapters.service.test_failover import nodes  # noqa: F401 -- a fixture
from tests.waiting import wait_until

pytestmark = pytest.mark.suite("loopback")

SCRIPT = """
import os, time
def online(resource):
    with open(resource.Folder + "/starts", "a") as starts:
        print(resource.name, file=starts)
    while os.path.exists(resource.Folder + "/wait"):
        time.sleep(0.02)
def is_alive(resource): return True
looks_alive = is_alive
"""


def client_of(node):
    return connect(socket_path=str(node.folder / "s"))


def instance_nodes(client):
    return {instance["node"] for instance in client.send(api.group.status("WEB"))[0]["instances"]}


def test_the_next_coordinator_finishes_the_operation_of_a_killed_one(nodes, tmp_path):  # noqa: F811
    name = nodes[0].ask("cluster")["coordinator"]
    coordinator = next(node for node in nodes if node.name == name)
    others = [node for node in nodes if node is not coordinator]
    (tmp_path / "script.py").write_text(SCRIPT)
    values = [assigned("ScriptFilepath", tmp_path / "script.py"), assigned("Folder", tmp_path)]
    with client_of(others[0]) as client:
        client.send(api.group.create("WEB"))
        client.send(api.group.set_owners("WEB", [node.name for node in others]))
        client.send(api.resource.create("App", "Generic Script", "WEB"))
        client.send(api.resource.set_private("App", values, []))
        client.send(api.resource.remove_owner("App", coordinator.name))
        client.send(
            api.group.set_properties("WEB", [assigned("GroupType", "parallel"), assigned("MaxInstances", 2)], [])
        )
        client.send(api.group.set_properties("WEB", [assigned("MinHealthyTime", 1)], []))
        wait_until(lambda: instance_nodes(client) == {node.name for node in others}, "both instances are placed")
        client.send(api.group.online("WEB"))
        assert client.wait_for("group online", "WEB", limit_s=60)["progress"] == "done"
        (tmp_path / "starts").write_text("")
        (tmp_path / "wait").touch()

        row = perform(client, api.group.rolling_restart("WEB"), limit_s=0)
        wait_until((tmp_path / "starts").read_text, "the first instance is starting again")
        coordinator.kill()
        (tmp_path / "wait").unlink()
        row = follow(client, row, limit_s=60, show=print)

    assert row["status"] == "succeeded", row
    assert sorted((tmp_path / "starts").read_text().split()) == ["App#1", "App#2"]
