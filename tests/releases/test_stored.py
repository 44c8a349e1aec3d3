"""What an earlier release has stored is opened by today's release, and the other way round."""

from __future__ import annotations

import shutil

import pytest

from laboratory.formation import Cluster
from laboratory.lab import Lab, eventually
from tests.releases.released import RELEASES, released


@pytest.fixture(scope="module", params=RELEASES, ids=lambda each: each.version)
def old(folder, request):
    """The older release, but that it makes a snapshot after ten entries and not after thousands."""
    copy = folder / request.param.commit
    for package in ("clussvc", "cluster_cli"):
        shutil.copytree(released(request.param.commit) / package, copy / package)
    values = copy / "clussvc/global_update/raft/values.py"
    values.write_text(values.read_text().replace("compaction_entries: int = 5_000", "compaction_entries: int = 10"))
    return copy


@pytest.mark.parametrize("kind", ["snapshot", "disk"])
def test_a_lone_node_finds_everything_in_its_log(folder, old, kind):
    """Nobody else could tell it, and its database is taken away each time."""
    with Lab(folder=old / kind, nodes=1) as lab:
        cluster, node = Cluster(lab), lab[1]
        node.release = old
        cluster.create("loopback", "majority" if kind == "snapshot" else str(lab.folder / "quorum.disk"))
        node.release = None
        made = {f"G{number}" for number in range(12)}
        for name in made:
            cluster.command("group", name, "/create")
        if kind == "snapshot":
            eventually((node.data / "log/raft.snapshot").exists, "the older release makes a snapshot")

        for release, name in ((None, "NEW"), (old, "OLD")):
            node.stop_service()
            node.wait_service_ended()
            for file in node.data.glob("cluster.db*"):
                file.unlink()
            node.release = release
            node.start_service()
            cluster.wait_all_up()
            assert made <= {group["name"] for group in cluster.ask("group", on=node)}
            cluster.command("group", name, "/create")
            made.add(name)
