"""A cluster of each earlier release is upgraded node by node, while a client keeps using its service."""

from __future__ import annotations

import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from clussvc.admin.client import connect
from clussvc.model.levels import LEVEL_MAX
from laboratory.formation import GROUP, WEB_RESOURCES, Cluster
from laboratory.lab import Lab, Node, eventually
from laboratory.probe import longest_gap
from tests.releases.released import RELEASES, Release, released

GAP_S_MAX = 5.0
"""A planned move takes some tenths of a second, on a busy machine more; waiting for a lease or a person, longer."""


@pytest.fixture(scope="module", params=RELEASES, ids=lambda each: each.version)
def release(request: pytest.FixtureRequest) -> Release:
    return request.param


@pytest.fixture(scope="module")
def old(release: Release) -> Path:
    """The programs of the older release."""
    return released(release.commit)


@pytest.fixture(scope="module")
def cluster(folder: Path, old: Path) -> Iterator[Cluster]:
    """Three nodes of the older release, formed by its own commands."""
    with Lab(folder=folder / old.name) as lab:
        for node in lab.nodes:
            node.release = old
        made = Cluster(lab)
        made.form("loopback")
        made.create_web_group(failback=False)
        made.command("group", GROUP, "/prop", "Description=made before the upgrade")
        yield made


def in_step(cluster: Cluster) -> bool:
    """Whether all nodes have come to one configuration at one index of the log."""
    found = set()
    for node in cluster.lab.nodes:
        with connect(socket_path=str(node.socket)) as client:
            found.add(tuple(sorted(client.call("Cluster", "fingerprint").items())))
    return len(found) == 1


def replace_release(cluster: Cluster, node: Node, release: Path | None) -> None:
    """Stop the service in order, and start that of another release on what it has stored."""
    node.cluster("node", node.name, "/stop", "/wait:60")
    node.wait_service_ended()
    node.release = release
    node.start_service()
    cluster.wait_all_up()


def test_a_rolling_upgrade_under_load(cluster: Cluster, old: Path, release: Release) -> None:
    """Nothing of the configuration is lost, every node comes to the same one, programs of both releases are understood
    by nodes of both, and clients miss no more than planned moves take."""
    lab = cluster.lab
    probe = lab.probe()
    begun_s = time.monotonic()
    probe.wait_answered(since_s=begun_s)

    for replaced in lab.nodes:
        replace_release(cluster, replaced, None)
        eventually(lambda: in_step(cluster), "all nodes have one configuration")
        for asked, programs in ((replaced, old), (lab[3], None)):
            # Commands of the other release, and a change through each node.
            before, asked.release = asked.release, programs
            name = f"{asked.name} {replaced.name}"
            cluster.command("group", name, "/create", on=asked)
            assert "made before the upgrade" in cluster.command("group", GROUP, "/prop", on=asked)
            cluster.command("group", name, "/delete", on=asked)
            asked.release = before
        if replaced is lab[2]:
            assert f"knows level {release.level} at most" in lab[2].cluster("/upgrade").stderr
    cluster.command("group", GROUP, f"/moveto:{lab[2].name}", "/wait:60")
    probe.wait_answered(since_s=time.monotonic())
    gap = longest_gap(probe.end(), since_s=begun_s)

    assert gap is None or gap.length_s < GAP_S_MAX, gap
    assert dict.fromkeys(WEB_RESOURCES, "Online") == cluster.resource_states(on=lab[1])


def test_a_node_may_go_back_until_the_level_is_raised(cluster: Cluster, old: Path) -> None:
    """What the new release has stored is opened by the old one, whole."""
    node = cluster.lab[3]
    events = len(cluster.command("events", on=node).splitlines())
    replace_release(cluster, node, old)

    assert len(cluster.command("events", on=node).splitlines()) >= min(events, 20)
    eventually(lambda: in_step(cluster), "all nodes have one configuration")
    replace_release(cluster, node, None)


def test_the_level_is_raised_when_all_are_new(cluster: Cluster, old: Path) -> None:
    """From then on an older release says that it is too old, and harms nobody."""
    assert f"level {LEVEL_MAX}" in cluster.command("/upgrade")
    eventually(lambda: in_step(cluster), "all nodes have one configuration")
    assert "already" in cluster.command("/upgrade", on=cluster.lab[2])
