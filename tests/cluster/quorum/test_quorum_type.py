"""Third-party quorum type on two nodes: the locked file example from the documentation on writing resources."""

from __future__ import annotations

import os
import signal
from collections.abc import Iterator
from pathlib import Path

import pytest

from cluster_cli.lab.cluster import WORKER
from cluster_cli.lab.lab import Lab, Node, children_of, eventually
from tests.adapters.consensus.devices.type_site import install_locked_file, install_marker_file
from tests.cluster.consistent import ConsistentCluster
from tests.cluster.timing import LONG_LEASE, change_quorum
from tests.lab.cluster import Cluster

TYPE_PROCESS = "clussvc.service.quorum_type_main"


@pytest.fixture(scope="module")
def file(directory: Path) -> Path:
    """The quorum file, which only the winner of the arbitration can read."""
    return directory / "payroll.quorum"


@pytest.fixture(scope="module")
def formed(directory: Path, file: Path) -> Iterator[Cluster]:
    """Two nodes with the web group, and with the type's package installed on both."""
    install_locked_file(directory / "site")
    install_marker_file(directory / "site")
    patch = pytest.MonkeyPatch()
    patch.setenv("PYTHONPATH", str(directory / "site"))
    with Lab(directory=directory, nodes=2) as lab:
        cluster = ConsistentCluster(lab)
        cluster.form(LONG_LEASE, quorum=f"locked-file://{file}?SizeMB=64")
        cluster.create_web_group(failback=False)
        yield cluster
    patch.undo()


def owner_of(cluster: Cluster) -> tuple[Node, Node]:
    """Return the owner of the quorum and the other node."""
    first, second = cluster.lab.nodes
    found: list[str] = []

    def known() -> bool:
        found[:] = [name for name in (cluster.coordinator(first), cluster.coordinator(second)) if name]
        return bool(found)

    eventually(known, "a node owns the quorum")
    owner = cluster.lab.named(found[0])
    return owner, second if owner is first else first


def type_process(node: Node) -> int:
    """Return the id of the quorum type's process on a node."""
    service = node.service()
    assert service is not None
    found = [pid for pid in children_of(service) if TYPE_PROCESS.encode() in _words(pid)]
    assert len(found) == 1, found
    return found[0]


def _words(pid: int) -> list[bytes]:
    try:
        return Path(f"/proc/{pid}/cmdline").read_bytes().split(b"\0")
    except OSError:
        return []


def log_since(node: Node, before: int) -> str:
    return node.log.read_text(errors="replace")[before:]


def test_the_quorum_is_shown_with_its_type(cluster: Cluster) -> None:
    reported = cluster.command("/quorum", on=cluster.lab[2])
    assert "locked-file" in reported.splitlines()[2]
    assert "the arbitration of locked-file" in reported


def test_the_surviving_node_continues(cluster: Cluster) -> None:
    """The lock is released when the machine that holds it dies."""
    owner, other = owner_of(cluster)
    cluster.command("group", "BEFORE", "/create", on=other)
    owner.crash()
    cluster.wait_group(other.name, on=other)
    assert "BEFORE" in {group["name"] for group in cluster.query("group", on=other)}
    cluster.command("group", "ALONE", "/create", on=other)
    owner.boot()
    owner.start_service()
    cluster.wait_all_up()
    assert "ALONE" in {group["name"] for group in cluster.query("group", on=owner)}


def test_the_quorum_owner_wins_a_network_partition(cluster: Cluster) -> None:
    owner, other = owner_of(cluster)
    cluster.command("group", "WEB", f"/moveto:{other.name}", "/wait:60", on=owner)
    assert cluster.process(other, WORKER) is not None
    other.cut()
    cluster.wait_group(owner.name, on=owner)
    assert [] == cluster.group_footprint(other)
    other.heal()
    cluster.wait_all_up()


def test_a_crash_of_the_type_process_only_costs_quorum_ownership(cluster: Cluster) -> None:
    """The crash is handled like an unresponsive disk: the owner gives up the quorum, and one node continues with every
    change.
    """
    owner, other = owner_of(cluster)
    cluster.command("group", "KEPT", "/create", on=other)
    before = len(owner.log.read_text(errors="replace"))
    failed = type_process(owner)
    os.kill(failed, signal.SIGKILL)
    eventually(lambda: "no longer owns the quorum disk" in log_since(owner, before), "the owner has noticed")
    cluster.wait_all_up()
    assert "KEPT" in {group["name"] for group in cluster.query("group", on=owner_of(cluster)[0])}
    eventually(lambda: not _words(failed), "the process is gone")
    cluster.command("group", "AFTER", "/create", on=owner)


def test_the_owner_gives_up_a_quorum_that_the_type_reports_lost(cluster: Cluster, file: Path) -> None:
    """The locked file is moved away and back. No change is lost."""
    owner, other = owner_of(cluster)
    cluster.command("group", "SEEN", "/create", on=other)
    before = len(owner.log.read_text(errors="replace"))
    file.rename(file.with_name("aside"))
    eventually(lambda: "this node has lost the quorum" in log_since(owner, before), "the type reports the loss")
    file.with_name("aside").rename(file)
    cluster.wait_all_up()
    assert "SEEN" in {group["name"] for group in cluster.query("group", on=other)}
    cluster.command("group", "FOUND", "/create", on=other)


def test_the_quorum_is_changed_online_and_back(cluster: Cluster, file: Path) -> None:
    """The quorum changes to a majority and back to the same, released file. The group does not move."""
    first, second = cluster.lab.nodes
    owner = cluster.owner(on=first)
    worker = cluster.process(owner, WORKER)
    change_quorum(first, "/quorum:majority").check_returncode()
    eventually(
        lambda: cluster.is_active_member(first) and cluster.is_active_member(second),
        "both nodes use the majority quorum",
    )
    cluster.command("group", "BETWEEN", "/create", on=second)
    change = ["/quorum:disk", f"/path:locked-file://{file}?SizeMB=64"]
    # Refused until every node uses the majority quorum.
    eventually(lambda: second.cluster(*change).returncode == 0, "the locked file is the quorum again")
    cluster.wait_caught_up()
    assert cluster.query("/quorum", on=first)["type"] == "locked-file"
    owner_of(cluster)
    cluster.command("group", "BACK", "/create", on=first)
    assert cluster.process(owner, WORKER) == worker
    cluster.wait_all_up()


def test_a_resource_type_from_a_package_works_like_a_built_in_one(cluster: Cluster, directory: Path) -> None:
    """The type is registered by command, and its resource starts, moves and stops."""
    owner, other = owner_of(cluster)
    mark = directory / "mark"
    cluster.command("restype", "Marker File", "/create", on=owner)
    cluster.command("group", "MARKS", "/create", on=owner)
    cluster.wait_caught_up()
    cluster.command(*("res", "MARK", "/create", "/group:MARKS", "/type:marker file", "/priv", f"Path={mark}"), on=other)
    cluster.command("group", "MARKS", "/online", "/wait:30", on=other)
    assert mark.exists()
    home = cluster.group("MARKS", on=owner).node
    away = other if home == owner.name else owner
    cluster.command("group", "MARKS", f"/moveto:{away.name}", "/wait:30", on=owner)
    assert mark.exists()
    cluster.command("group", "MARKS", "/offline", "/wait:30", on=owner)
    assert not mark.exists()
