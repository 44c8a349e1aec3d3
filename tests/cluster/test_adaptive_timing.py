"""The timing profile ``auto`` on real nodes: when a pause lengthens the lease, which is not configuration."""

from __future__ import annotations

import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from cluster_cli.lab.hiccups import paused
from cluster_cli.lab.lab import Lab, eventually
from tests.cluster.consistent import ConsistentCluster

PAUSE_S = 0.5
SCRIPT = "".join(f"def {name}(resource): return True\n" for name in ("online", "offline", "looks_alive", "is_alive"))
"""A script that does not opt in to suspension."""


@pytest.fixture(scope="module")
def lab(directory: Path) -> Iterator[Lab]:
    with Lab(directory=directory, nodes=2) as made:
        yield made


def test_a_pause_is_reported_and_lengthens_the_lease_for_a_group_that_cannot_be_suspended(lab: Lab) -> None:
    cluster, (first, second) = ConsistentCluster(lab), lab.nodes
    cluster.form("auto")
    script = lab.directory / "plain.py"
    script.write_text(SCRIPT)
    cluster.command("group", "APP", "/create")
    cluster.command("res", "Plain", "/create", "/group:APP", "/type:Generic Script")
    cluster.command("res", "Plain", "/priv", f"ScriptFilepath={script}")
    cluster.command("group", "APP", f"/online:{second.name}", "/wait:60")
    exported = lab.directory / "cluster.yaml"
    exported.write_text(cluster.command("/export"))

    def messages(kind: str) -> list[str]:
        return [each["message"] for each in cluster.query("events", f"/kind:{kind}", on=first)["events"]]

    with paused(lab, [second]):
        eventually(lambda: not cluster.is_active_member(first), "the other node loses its lease")
        time.sleep(PAUSE_S)
    cluster.wait_all_up()

    eventually(lambda: any(each.startswith("NODE2 stalled for") for each in messages("node.stalled")), "a stall event")
    eventually(lambda: "group APP cannot be suspended" in str(messages("timing.lengthened")), "a longer lease")
    assert "Timing        auto (lease " in cluster.command("/status")
    assert "The profile auto adapts by itself" in cluster.command("validate-timing", "/seconds:1")
    assert exported.read_text() == cluster.command("/export")
    assert "Nothing needs to be changed" in first.cluster(f"/apply:{exported}", "/whatif").stdout

    cluster.command("node", second.name, "/restart")
    status = cluster.query("/status", on=first)
    assert status["timing_profile"] == "auto"
    assert "MinimumLease" not in status["lease_because"]
