"""Stored data: the previous release opens what this one has written at its level. See also tests/stored_data."""

from __future__ import annotations

import shutil

import pytest

from cluster_cli.lab.lab import Lab, eventually
from tests.cluster.consistent import ConsistentCluster
from tests.releases.released import LONG_PROFILE, PREVIOUS, released


@pytest.fixture(scope="module")
def old(directory):
    """A copy of the previous release, patched to take a snapshot after ten entries instead of thousands."""
    copy = directory / PREVIOUS.commit
    for package in ("clussvc", "cluster_cli"):
        shutil.copytree(released(PREVIOUS.commit) / package, copy / package)
    default = "compaction_entries: int = 5_000"
    (settings,) = (path for path in copy.glob("clussvc/*/raft/**/*.py") if default in path.read_text())
    settings.write_text(settings.read_text().replace(default, "compaction_entries: int = 10"))
    return copy


@pytest.mark.parametrize("kind", ["snapshot", "disk"])
def test_a_downgraded_node_restores_everything_from_its_log(directory, old, kind):
    """The node has no peer and its database is deleted each time, so the log is the only source."""
    with Lab(directory=old / kind, nodes=1) as lab:
        cluster, node = ConsistentCluster(lab), lab[1]
        node.release = old
        cluster.create(LONG_PROFILE, "majority" if kind == "snapshot" else str(lab.directory / "quorum.disk"))
        node.release = None
        made = {f"G{number}" for number in range(12)}
        for name in made:
            cluster.command("group", name, "/create")
        if kind == "snapshot":
            eventually((node.data / "log/raft.snapshot").exists, "the older release makes a snapshot")

        for release, name in ((None, "NEW"), (old, "OLD")):
            node.stop_service()
            node.wait_service_exit()
            for file in node.data.glob("cluster.db*"):
                file.unlink()
            node.release = release
            node.start_service()
            cluster.wait_all_up()
            assert made <= {group["name"] for group in cluster.query("group", on=node)}
            cluster.command("group", name, "/create")
            made.add(name)
