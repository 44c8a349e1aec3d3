"""Alerts on real nodes: a program receives exactly two messages for each crash and return."""

from __future__ import annotations

import json

from cluster_cli.lab.cluster import GROUP
from cluster_cli.lab.lab import eventually


def test_a_crash_and_return_give_two_messages_and_own_changes_none(cluster):
    received = cluster.lab.directory / "alerts"
    received.touch()

    def messages(count):
        eventually(lambda: received.read_text().count("\n") >= count, f"{count} messages have arrived", timeout_s=90)
        return [json.loads(line) for line in received.read_text().splitlines()]

    cluster.command("/priv", f"NotifyProgram=sh -c '(cat; echo) >>{received}'")
    try:
        # The coordinator crashes first. If it crashed right after a message, its successor could repeat that message.
        for count, is_coordinator in ((2, True), (4, False)):
            coordinator = cluster.coordinator(cluster.lab[1])
            victim = next(node for node in cluster.lab.nodes if (node.name == coordinator) == is_coordinator)
            survivor = next(node for node in cluster.lab.nodes if node is not victim)
            if cluster.owner(on=survivor) is not victim:
                cluster.command("group", GROUP, f"/moveto:{victim.name}", "/wait:60")
            victim.crash()
            begin = messages(count - 1)[count - 2]
            assert begin["subject"] == f"{victim.name} is down; {GROUP} moved to {cluster.owner(on=survivor).name}"
            victim.boot()
            victim.start_service()
            end = messages(count)[count - 1]
            assert (end["subject"], end["incident"]) == (f"{victim.name} is up again", begin["incident"])

        # Whatever else was going to be sent would arrive before this failure's message, or within it.
        cluster.command("res", "WEB Worker", "/fail")
        assert [message["state"] for message in messages(5)] == ["firing", "resolved"] * 2 + ["occurred"]
        assert {event["kind"] for event in messages(5)[-1]["events"][1:]} <= {"resource", "group"}
    finally:
        cluster.repair()
        cluster.command("/priv:NotifyProgram", "/usedefault")
