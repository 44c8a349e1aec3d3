"""What the history and the alerts say after quorum was lost and forced."""

from __future__ import annotations

import json
import time

import pytest

from cluster_cli.lab.cluster import GROUP
from cluster_cli.lab.lab import eventually
from tests.cluster.conftest import three_nodes
from tests.lab.downtime import recorded_outages


@pytest.fixture(scope="module")
def formed(directory):
    """A separate cluster, because the test replaces its log."""
    with three_nodes(directory) as made:
        yield made


def test_the_outage_counts_on_every_node_and_its_alert_is_resolved(cluster):
    first, second, third = cluster.lab.nodes
    received = cluster.lab.directory / "alerts"
    received.touch()
    cluster.command("/priv", f"NotifyProgram=sh -c '(cat; echo) >>{received}'")
    cluster.command("group", GROUP, f"/moveto:{first.name}", "/wait:60")
    start_s = time.monotonic()

    def messages():
        return [json.loads(line) for line in received.read_text().splitlines(keepends=True) if line.endswith("\n")]

    def stranded_states():
        incidents = {message["incident"] for message in messages() if "has no quorum" in message["subject"]}
        return [message["state"] for message in messages() if message["incident"] in incidents]

    def ended(node):
        return [row for row in recorded_outages(node, GROUP, start_s)[1] if row.ended_s < float("inf")]

    third.crash()
    cluster.wait_nodes({"NODE1": "Up", "NODE2": "Up", "NODE3": "Down"}, on=first)
    moves = len(ended(first))
    cluster.command("res", "WEB Worker", "/fail", on=first)
    eventually(lambda: len(ended(first)) > moves, "there is an outage that NODE3 has missed")
    second.crash()
    lost_s = time.monotonic()
    eventually(lambda: stranded_states() == ["firing"], "NODE1 reports the lost quorum", timeout_s=60)
    first.stop_service()
    first.wait_service_exit()
    forced_s = time.monotonic()
    first.start_service("/forcequorum:NODE1")
    eventually(lambda: cluster.is_active_member(first), "NODE1 is a member")
    eventually(lambda: ended(first)[-1].ended_s > forced_s, "the outage has ended", timeout_s=60)

    outage = ended(first)[-1]
    assert outage.latest_s < lost_s + 5
    assert "quorum was lost" in outage.cause
    assert cluster.query("explain", GROUP, "/last", on=first)["outages"][0]["gaps"][0]["cause"] == outage.cause
    assert "lacks events" not in first.cluster("events", "list").stderr
    eventually(lambda: stranded_states() == ["firing", "resolved"], "the all-clear has arrived", timeout_s=60)

    for node in (second, third):
        node.boot()
        node.start_service()
    cluster.wait_all_up()
    causes = [row.cause for row in ended(first)]
    for node in (second, third):
        eventually(lambda node=node: [row.cause for row in ended(node)] == causes, f"{node.name} has the same outages")
