"""Loss of the quorum disk on real nodes: a file that is missing on one node, replaced, duplicated or deleted.

The tests run in order in one lab and depend on each other. The file is in a directory that a node can hide with a
mount.
"""

from __future__ import annotations

import shutil
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from clussvc.consensus.devices.shared_file import create_file
from clussvc.quorum.disk.layout import DISK_BYTES_MIN
from cluster_cli.lab.cluster import WORKER
from cluster_cli.lab.lab import Lab, Node, eventually
from tests.cluster.consistent import ConsistentCluster
from tests.cluster.timing import LONG_LEASE, change_quorum
from tests.lab.cluster import Cluster


@pytest.fixture(scope="module")
def formed(directory: Path) -> Iterator[Cluster]:
    """Two nodes with a majority quorum, and a group on NODE1."""
    with Lab(directory=directory, nodes=2) as lab:
        cluster = ConsistentCluster(lab)
        cluster.form(LONG_LEASE)
        cluster.create_web_group(failback=False)
        yield cluster


@pytest.fixture(scope="module")
def disk(formed: Cluster) -> Path:
    path = formed.lab.directory / "shared" / "quorum.disk"
    path.parent.mkdir()
    create_file(str(path), DISK_BYTES_MIN)
    return path


def shell(node: Node, line: str) -> None:
    completed = node.run("sh", "-c", line)
    assert completed.returncode == 0, completed.stderr


def output(node: Node, *words: str) -> str:
    """Return the standard output and standard error of a command, on one line."""
    completed = node.cluster(*words)
    return " ".join((completed.stdout + completed.stderr).split())


def groups(cluster: Cluster, on: Node) -> set[str]:
    return {group["name"] for group in cluster.query("group", on=on) or ()}


def owner_and_standby(cluster: Cluster) -> list[Node]:
    cluster.wait_all_up()
    owner = cluster.coordinator(cluster.lab[1])
    return sorted(cluster.lab.nodes, key=lambda node: node.name != owner)


def test_a_standby_without_the_disk_is_reported_everywhere(formed: Cluster, disk: Path) -> None:
    first, second = formed.lab.nodes
    shell(second, f"mount -t tmpfs none {disk.parent}")

    assert "NODE2 cannot use the new quorum disk" in change_quorum(first, "/quorum:disk", f"/path:{disk}").stderr

    eventually(lambda: "NODE2 cannot use the quorum disk" in output(first, "events"), "there is an event")
    assert f"Seen by NODE1 reached Seen by NODE2 quorum disk {disk} does not respond" in output(first, "/quorum")
    validation = output(first, "validate")
    assert "FAIL quorum NODE2 cannot use the quorum disk" in validation
    assert "The cluster tolerates the failure of any one node" not in validation
    assert "every group would stop" in output(first, "simulate", "node", "NODE1", "down")
    assert "NODE2 could not use the quorum disk" in output(first, "diagnose")

    shell(second, f"umount {disk.parent}")
    eventually(
        lambda: "The cluster tolerates the failure of any one node" in output(first, "simulate", "any", "node", "down"),
        "the cluster tolerates a failure again",
    )


def test_a_file_replaced_by_a_copy_keeps_one_owner_and_every_change(formed: Cluster, disk: Path) -> None:
    owner, standby = owner_and_standby(formed)
    worker = formed.process(formed.lab[1], WORKER)
    copy = shutil.copy(disk, disk.with_suffix(".new"))
    formed.command("group", "AFTER-COPY", "/create", on=owner)
    Path(copy).rename(disk)

    eventually(lambda: "was replaced or restored" in output(owner, "events"), "the owner reports it")
    assert worker is not None and formed.process(formed.lab[1], WORKER) == worker

    # The owner would yield the disk to a standby that runs the group.
    formed.command("group", "WEB", f"/moveto:{owner.name}", "/wait:60", on=owner)
    formed.lab.split(standby)
    formed.wait_nodes({owner.name: "Up", standby.name: "Down"}, on=owner)
    assert not formed.is_active_member(standby)
    # The standby can take over only if the owner has written the missing entries to the copy.
    owner.crash()
    eventually(lambda: formed.is_active_member(standby), "the standby takes over")
    assert "AFTER-COPY" in groups(formed, standby)
    formed.lab.unsplit(standby)
    owner.boot()
    owner.start_service()


def test_one_of_two_owners_stops_when_they_meet_and_rejoins_with_the_other_history(formed: Cluster, disk: Path) -> None:
    """A node that starts in isolation cannot know that the disk it finds is a copy."""
    owner, rival = owner_and_standby(formed)
    formed.command("group", "WEB", "/offline", "/wait:60", on=owner)
    rival.stop_service()
    rival.wait_service_exit()
    copy = shutil.copy(disk, formed.lab.directory / "copy.disk")
    shell(rival, f"mount --bind {copy} {disk}")
    formed.lab.split(rival)
    rival.start_service()
    eventually(lambda: formed.is_active_member(rival), "the isolated node takes over the copy")
    for node in (owner, rival):
        formed.command("group", f"OF-{node.name}", "/create", on=node)

    formed.lab.unsplit(rival)

    owner.wait_service_exit()
    assert "so they use different copies of it" in owner.log.read_text()
    owner.start_service()
    formed.wait_all_up()
    assert {name for name in groups(formed, owner) if name.startswith("OF-")} == {f"OF-{rival.name}"}
    assert (owner.data / "lost" / "cluster.db").exists()
    eventually(lambda: "it is a copy" in output(rival, "/quorum"), "the former owner reports its disk")


def test_the_documented_steps_replace_a_disk_that_is_gone(formed: Cluster, disk: Path) -> None:
    first, second = formed.lab.nodes
    for node in (first, second):
        node.run("umount", "--lazy", str(disk))
    lost = disk.rename(disk.with_name("lost.disk"))
    eventually(lambda: "NODE1 --fix-quorum" in output(first, "/status"), "the status names the remedy")
    for node in (first, second):
        node.stop_service()
        node.wait_service_exit()

    new = disk.with_name("new.disk")
    first.start_service("/fixquorum")
    eventually(lambda: first.cluster("/status").returncode == 0, "the node responds")
    for args in (("/quorum", f"/path:{new}"), ("/quorum:local",)):
        assert "add /yes" in output(first, *args)
    assert not new.exists()
    assert "started with fixquorum" in output(first, "group", "NEVER", "/create")

    repaired = first.cluster(f"/quorum:{new}", "/yes", timeout_s=300)
    assert "Owner NODE1" in " ".join(repaired.stdout.split()), repaired.stderr
    lost.rename(disk)
    second.start_service()
    formed.wait_all_up()
    both = "Seen by NODE1 reached Seen by NODE2 reached"
    eventually(lambda: both in output(second, "/quorum"), "both use the new disk")
    assert "AFTER-COPY" in groups(formed, second)
    assert "new.disk" in output(second, "/quorum")
    assert len(formed.query("events", "/kind:audit.force_quorum", on=first)["events"]) == 1


def test_without_systemd_a_special_start_replaces_the_running_service(formed: Cluster) -> None:
    first, second = formed.lab.nodes
    second.stop_service()
    second.wait_service_exit()
    start = f"CLUSSVC_CONFIG={second.config} CLUSSVC_SOCKET={second.socket} {sys.executable} -m cluster_cli.main"

    shell(second, f"{start} node start NODE2 --no-quorum-logging")
    assert "has stored entry" in output(second, "node")
    shell(second, f"{start} node NODE2 /start /wait:60")

    formed.wait_nodes({"NODE1": "Up", "NODE2": "Up"}, on=first)
