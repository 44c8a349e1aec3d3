"""A node of the last release and one of this release share a quorum disk, and either can own it."""

from __future__ import annotations

from pathlib import Path

from laboratory.formation import Cluster
from laboratory.lab import Lab, eventually
from tests.releases.released import RELEASES, released
from tests.releases.test_rolling import in_step, replace_release


def test_each_release_follows_the_other(folder: Path) -> None:
    with Lab(folder=folder, nodes=2) as lab:
        old, new = lab.nodes
        old.release = new.release = released(RELEASES[-1].commit)
        cluster = Cluster(lab)
        cluster.form("loopback", quorum=str(lab.folder / "quorum.disk"))
        replace_release(cluster, new, None)
        cluster.wait_all_up()
        cluster.command("group", "OLD-OWNER", "/create", on=new)
        assert cluster.ask("/quorum", on=new)["seen_by"] == {"NODE1": None, "NODE2": ""}

        replace_release(cluster, old, old.release)
        cluster.wait_all_up()
        assert cluster.coordinator(old) == new.name
        cluster.command("group", "NEW-OWNER", "/create", on=old)

        eventually(lambda: in_step(cluster), "both have the same configuration")
        assert "quorum.malformed" not in old.log.read_text()
