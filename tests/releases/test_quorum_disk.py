"""A node of the previous release and a current node share a quorum disk, and either can own it."""

from __future__ import annotations

from pathlib import Path

from cluster_cli.lab.lab import Lab, eventually
from tests.cluster.consistent import ConsistentCluster
from tests.releases.released import LONG_PROFILE, PREVIOUS, released
from tests.releases.test_rolling_upgrade import configurations_match, replace_release


def test_each_release_works_with_the_other_as_disk_owner(directory: Path) -> None:
    with Lab(directory=directory, nodes=2) as lab:
        old, new = lab.nodes
        old.release = new.release = released(PREVIOUS.commit)
        cluster = ConsistentCluster(lab)
        cluster.form(LONG_PROFILE, quorum=str(lab.directory / "quorum.disk"))
        replace_release(cluster, new, None)
        cluster.wait_all_up()
        cluster.command("group", "OLD-OWNER", "/create", on=new)
        assert cluster.query("/quorum", on=new)["seen_by"] == {"NODE1": "", "NODE2": ""}

        old.stop_service()
        old.wait_service_exit()
        # If the old node started at once, it could take the free disk again.
        eventually(lambda: cluster.coordinator(new) == new.name, "the new node owns the disk")
        old.start_service()
        cluster.wait_all_up()
        assert cluster.coordinator(old) == new.name
        cluster.command("group", "NEW-OWNER", "/create", on=old)

        eventually(lambda: configurations_match(cluster), "both have the same configuration")
        assert "quorum.malformed" not in old.log.read_text()

        disk = lab.directory / "quorum.disk"
        assert b"OLD-OWNER" in disk.read_bytes()
        replace_release(cluster, old, None)
        cluster.wait_all_up()
        eventually(lambda: new.cluster("upgrade", "finish", "--force").returncode == 0, "the level is raised")
        eventually(lambda: b"-OWNER" not in disk.read_bytes(), "the clear text is overwritten")
