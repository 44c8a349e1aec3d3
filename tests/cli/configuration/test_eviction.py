"""The eviction of a node names the settings that it deletes."""

from __future__ import annotations

import pytest

from clussvc.admin.server import AdminServer
from tests.cli.configuration.test_restore import APPLICATION, Cluster


@pytest.fixture
def cluster(tmp_path, capsys):
    made = Cluster(tmp_path, capsys)
    with AdminServer(made.access, made.socket):
        made("group WEB /create /node:NODE1", f"res APP /create /group:WEB {APPLICATION}")
        yield made


def test_an_eviction_names_the_owner_lists_and_fence_devices_of_the_node(cluster):
    cluster("group WEB /setowners:NODE3,NODE2", "res APP /removeowner:NODE2")
    cluster("fence IPMI3 /create /node:NODE3 /agent:fence_ipmilan /priv ip=10.0.9.3")
    assert "set them again" not in cluster("node NODE3 /evict", status=192)
    cluster.access.kill("NODE3")

    output = cluster("node NODE3 /evict")

    assert "preferred owner of WEB; possible owner of APP; fence devices IPMI3." in output


def test_an_eviction_that_deletes_no_settings_has_no_note(cluster):
    cluster.access.kill("NODE3")

    assert "set them again" not in cluster("node NODE3 /evict")
