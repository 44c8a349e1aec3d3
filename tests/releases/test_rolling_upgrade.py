"""Rolling upgrade: a cluster of the previous release is upgraded node by node while a client uses its service."""

from __future__ import annotations

import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from clussvc.admin.client import connect
from clussvc.model.levels import LEVEL_MAX
from cluster_cli.lab.cluster import GROUP, WEB_RESOURCES
from cluster_cli.lab.lab import Lab, Node, eventually
from cluster_cli.lab.probe import longest_gap
from tests.cluster.consistent import ConsistentCluster
from tests.cluster.quorum.test_missed_outages import outages
from tests.lab.cluster import Cluster
from tests.releases.released import LONG_PROFILE, PREVIOUS, released

GAP_S_MAX = 5.0
"""A planned move takes some tenths of a second, or more on a busy host. Waiting for a lease or a person takes
longer.
"""

pytestmark = pytest.mark.suite("services")


@pytest.fixture(scope="module")
def old() -> Path:
    """The directory of the older release."""
    return released(PREVIOUS.commit)


@pytest.fixture(scope="module")
def cluster(directory: Path, old: Path) -> Iterator[Cluster]:
    """Three nodes of the older release, formed with its own commands."""
    with Lab(directory=directory / old.name) as lab:
        for node in lab.nodes:
            node.release = old
        made = ConsistentCluster(lab)
        made.form(LONG_PROFILE)
        made.create_web_group(failback=False)
        made.command("group", GROUP, "/prop", "Description=made before the upgrade")
        yield made


def configurations_match(cluster: Cluster) -> bool:
    """Return whether all nodes have the same configuration at the same log index."""
    found = set()
    for node in cluster.lab.nodes:
        with connect(socket_path=str(node.socket)) as client:
            found.add(tuple(sorted(client.call("Cluster", "fingerprint").items())))
    return len(found) == 1


def replace_release(cluster: Cluster, node: Node, release: Path | None) -> None:
    """Stop a node's service cleanly, and start another release on the same data."""
    node.cluster("node", node.name, "/stop", "/wait:60")
    node.wait_service_exit()
    node.release = release
    node.start_service()
    cluster.wait_all_up()


def test_a_rolling_upgrade_under_load(cluster: Cluster, old: Path) -> None:
    """No configuration is lost, all nodes converge, commands of either release work on nodes of either release, and
    clients see only the outages of planned moves.
    """
    lab = cluster.lab
    probe = lab.probe()
    start_s = time.monotonic()
    probe.wait_answered(since_s=start_s)

    for replaced in lab.nodes:
        replace_release(cluster, replaced, None)
        eventually(lambda: configurations_match(cluster), "all nodes have one configuration")
        for asked, programs in ((replaced, old), (lab[3], None)):
            # Use the other release's commands, and make a change through each node.
            before, asked.release = asked.release, programs
            name = f"{asked.name} {replaced.name}"
            cluster.command("group", name, "/create", on=asked)
            assert "made before the upgrade" in cluster.command("group", GROUP, "/prop", on=asked)
            cluster.command("group", name, "/delete", on=asked)
            asked.release = before
        if replaced is lab[2]:
            upgrade = lab[2].cluster("/upgrade")
            assert f"supports only level {PREVIOUS.level}" in upgrade.stderr
    cluster.command("group", GROUP, f"/moveto:{lab[2].name}", "/wait:60")
    probe.wait_answered(since_s=time.monotonic())
    gap = longest_gap(probe.stop(), since_s=start_s)

    assert gap is None or gap.length_s < GAP_S_MAX, gap
    assert dict.fromkeys(WEB_RESOURCES, "Online") == cluster.resource_states(on=lab[1])


def test_a_node_can_be_downgraded_until_the_level_is_raised(cluster: Cluster, old: Path) -> None:
    """The old release can read everything that the new one stored."""
    node = cluster.lab[3]
    events = len(cluster.command("events", on=node).splitlines())
    replace_release(cluster, node, old)

    assert len(cluster.command("events", on=node).splitlines()) >= min(events, 20)
    eventually(lambda: configurations_match(cluster), "all nodes have one configuration")
    replace_release(cluster, node, None)


def test_the_level_is_raised_when_all_nodes_are_upgraded(cluster: Cluster, old: Path) -> None:
    """All nodes apply the new level, and a second upgrade has nothing to do."""
    assert f"level {LEVEL_MAX}" in cluster.command("/upgrade")
    eventually(lambda: configurations_match(cluster), "all nodes have one configuration")
    assert "already" in cluster.command("/upgrade", on=cluster.lab[2])


def test_all_nodes_have_the_same_outages_whenever_they_were_upgraded(cluster: Cluster) -> None:
    """Each node has converted other moves from its events, and has recorded the rest."""

    def starts_s(node: Node) -> list[float]:
        return [outage["began_ms"] / 1_000 for outage in outages(node)]

    first, *others = cluster.lab.nodes
    eventually(lambda: len({len(starts_s(node)) for node in cluster.lab.nodes}) == 1, "all nodes have converted")
    assert starts_s(first) and all(starts_s(node) == pytest.approx(starts_s(first), abs=GAP_S_MAX) for node in others)
    for node in cluster.lab.nodes:
        report = cluster.query("events", "/availability", f"/object:{GROUP}", on=node)
        assert [(len(starts_s(first)), False)] == [(row["outages"], row["down_now"]) for row in report["groups"]]
        assert all(outage["ended_ms"] for outage in outages(node))
