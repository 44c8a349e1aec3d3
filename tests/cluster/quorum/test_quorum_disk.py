"""Two nodes with a quorum disk: either node can run alone, but never both separately.

Behaviour that depends on the disk is tested on a shared file with the on-disk lease, and on a real iSCSI disk with
reservations. Everything else is tested on the file only.
"""

from __future__ import annotations

import contextlib
import sqlite3
from collections.abc import Iterator
from pathlib import Path

import pytest

from clussvc.quorum.disk.arbitration import log_of
from clussvc.quorum.disk.layout import (
    DISK_BYTES_MIN,
    FIRST_SLOT_SECTOR,
    SECTOR_BYTES,
    SLOT_SECTORS,
    area_start,
    decode_slots,
    decode_superblock,
)
from cluster_cli.lab.cluster import TOKEN, WORKER
from cluster_cli.lab.lab import Lab, Node, eventually
from tests.cluster.consistent import ConsistentCluster
from tests.cluster.timing import LONG_LEASE
from tests.lab.cluster import Cluster
from tests.lab.iscsi_target import IscsiTarget, iscsi_available

FILE = "file"
ISCSI = pytest.param("iscsi", marks=pytest.mark.skipif(not iscsi_available(), reason="tgt is not installed"))


@pytest.fixture(scope="module", params=[FILE, ISCSI])
def disk(request: pytest.FixtureRequest) -> str:
    """The kind of quorum disk."""
    return str(request.param)


@pytest.fixture(scope="module")
def lab(disk: str, directory: Path) -> Iterator[Lab]:
    with Lab(directory=directory / disk, nodes=2) as made:
        yield made


@pytest.fixture(scope="module")
def storage(disk: str, lab: Lab) -> Iterator[IscsiTarget | None]:
    """The iSCSI target, or None for a file."""
    if disk == FILE:
        yield None
        return
    made = IscsiTarget(lab, size_bytes=2 * DISK_BYTES_MIN)
    yield made
    made.close()


@pytest.fixture(scope="module")
def formed(lab: Lab, storage: IscsiTarget | None) -> Cluster:
    """Two nodes with the web group on NODE1."""
    cluster = ConsistentCluster(lab)
    cluster.form(LONG_LEASE, quorum=storage.url if storage else str(lab.directory / "quorum.disk"))
    cluster.create_web_group(failback=False)
    return cluster


@pytest.fixture
def any_disk(disk: str) -> None:
    """Run the test on the file only, because it does not depend on the kind of disk."""
    if disk != FILE:
        pytest.skip("tested on the file only")


def disk_owner(cluster: Cluster) -> tuple[Node, Node]:
    """Return the owner of the quorum disk and the other node."""
    first, second = cluster.lab.nodes
    found: list[str] = []

    def known() -> bool:
        found[:] = [cluster.query("/quorum", on=first)["coordinator"]]
        return found[0] is not None

    eventually(known, "a node owns the quorum disk")
    owner = cluster.lab.named(found[0])
    return owner, second if owner is first else first


def stored_groups(node: Node) -> set[str]:
    """Return the groups in the node's local configuration database."""
    with contextlib.closing(sqlite3.connect(f"file:{node.data / 'cluster.db'}?mode=ro", uri=True)) as database:
        return {name for (name,) in database.execute("select name from groups")}


def test_the_quorum_is_shown(cluster: Cluster, disk: str) -> None:
    reported = cluster.query("/quorum", on=cluster.lab[2])
    assert ("Physical Disk", disk != FILE, 4096) == (reported["type"], reported["reservations"], reported["max_log_kb"])
    assert reported["coordinator"] in ("NODE1", "NODE2")


def test_the_surviving_node_continues(cluster: Cluster) -> None:
    """When the disk's owner dies, the other node takes over all groups with every acknowledged change."""
    first, second = disk_owner(cluster)
    cluster.command("group", "BEFORE", "/create", on=first)
    first.crash()
    # A node that has just started delays its first write to the disk, and may lose its lease as a result.
    eventually(
        lambda: cluster.coordinator(second) == second.name and cluster.is_active_member(second),
        f"{second.name} continues alone",
    )
    cluster.wait_group(second.name, on=second)
    assert "BEFORE" in {group["name"] for group in cluster.query("group", on=second)}
    cluster.command("group", "ALONE", "/create", on=second)

    first.boot()
    first.start_service()
    cluster.wait_all_up()
    assert "ALONE" in {group["name"] for group in cluster.query("group", on=first)}


def test_the_disk_owner_wins_a_network_partition(cluster: Cluster) -> None:
    """Both nodes still reach the disk. Its owner continues, and the other node stops its resources."""
    owner, other = disk_owner(cluster)
    cluster.command("group", "WEB", f"/moveto:{other.name}", "/wait:60", on=owner)
    before = cluster.process(other, WORKER)
    assert before is not None
    other.cut()
    cluster.wait_group(owner.name, on=owner)
    assert [] == cluster.group_footprint(other)

    other.heal()
    cluster.wait_all_up()


def test_a_disk_owner_without_a_client_network_yields(cluster: Cluster, storage: IscsiTarget | None) -> None:
    """The owner is unplugged but still reaches the disk. It stops its resources, and then the connected node takes
    over.
    """
    if storage is not None:
        pytest.skip("an iSCSI disk is lost with the cable")
    owner, other = disk_owner(cluster)
    cluster.command("group", "WEB", f"/moveto:{owner.name}", "/wait:60", on=owner)
    owner.cut()
    cluster.wait_group(other.name, on=other)
    assert [] == cluster.group_footprint(owner)
    assert cluster.coordinator(other) == other.name
    assert f"it yields the quorum disk to {other.name}, which reaches clients" in owner.log.read_text()

    owner.heal()
    cluster.wait_all_up()


@pytest.mark.usefixtures("any_disk")
def test_the_cluster_recovers_after_all_nodes_lose_power(cluster: Cluster) -> None:
    """Either node alone can form the cluster, with every change of the last owner."""
    first, second = cluster.lab.nodes
    first.crash()
    cluster.wait_group(second.name, on=second)
    cluster.command("group", "LATEST", "/create", on=second)
    second.crash()
    first.boot()
    first.start_service()
    # Until it has read the log, a node reports its old state.
    eventually(
        lambda: "LATEST" in {group["name"] for group in cluster.query("group", on=first) or ()},
        "NODE1 reads from the disk the group that was created while it was down",
    )
    cluster.wait_group(first.name, on=first)
    second.boot()
    second.start_service()
    cluster.wait_all_up()


def test_an_owner_that_loses_the_disk_hands_it_over(cluster: Cluster, storage: IscsiTarget | None) -> None:
    """Only the owner loses its path to the storage, and the other node takes over."""
    if storage is None:
        pytest.skip("a file cannot be blocked for one machine here")
    owner, other = disk_owner(cluster)
    cluster.command("group", "WEB", f"/moveto:{owner.name}", "/wait:60", on=owner)
    storage.block_access(owner)
    try:
        eventually(lambda: disk_owner(cluster)[0] is other, "the other node owns the disk")
        cluster.wait_all_up()
        assert cluster.owner(on=other)
        # A node without the disk is an ordinary member as long as it reaches the owner.
        cluster.command("group", "SEEN", "/create", on=owner)
    finally:
        storage.restore_access(owner)


def test_a_stalled_disk_stops_all_nodes_and_loses_nothing(cluster: Cluster, storage: IscsiTarget | None) -> None:
    """The stall outlasts the disk lease and the node lease. No node can prove ownership, so nothing runs meanwhile."""
    if storage is None:
        pytest.skip("a file cannot be stalled here")
    owner, other = disk_owner(cluster)
    cluster.command("group", "KEPT", "/create", on=other)
    with storage.stalled():
        eventually(lambda: not any(map(cluster.is_active_member, (owner, other))), "both nodes lose quorum")
        eventually(
            lambda: not cluster.group_footprint(owner) and not cluster.group_footprint(other),
            "both nodes have stopped the group",
        )
    cluster.wait_all_up()
    cluster.wait_group(cluster.owner(on=owner).name, on=other)
    assert "KEPT" in {group["name"] for group in cluster.query("group", on=owner)}


def test_the_cluster_recovers_after_all_nodes_lose_the_disk(cluster: Cluster, storage: IscsiTarget | None) -> None:
    """No node continues without the disk. The first node to reach it again continues with every change."""
    if storage is None:
        pytest.skip("a file cannot be blocked for one machine here")
    owner, other = disk_owner(cluster)
    cluster.command("group", "WEB", f"/moveto:{owner.name}", "/wait:60", on=owner)
    cluster.command("group", "FOUND", "/create", on=other)
    for node in (owner, other):
        storage.block_access(node)
    eventually(
        lambda: not cluster.group_footprint(owner) and not cluster.group_footprint(other),
        "both nodes have stopped the group",
    )
    eventually(lambda: "quorum disk" in owner.tail() and "does not respond" in owner.tail(), "the owner logs the cause")
    storage.restore_access(other)
    eventually(lambda: cluster.coordinator(other) == other.name, "the node that reaches the disk owns it")
    # The node without the disk is a member again too, and may have taken its group back first.
    assert cluster.owner(on=other)
    assert "FOUND" in {group["name"] for group in cluster.query("group", on=other)}
    storage.restore_access(owner)
    cluster.wait_all_up()


@pytest.mark.usefixtures("any_disk")
def test_the_disk_lease_is_changed_online(cluster: Cluster) -> None:
    """The lease is lengthened, as for a disk with pauses, and then reset. No group moves."""
    first, second = cluster.lab.nodes
    worker = cluster.process(first, WORKER)
    assert (4200, False) == disk_lease(cluster)
    cluster.command("/quorum", "/hold:5000", on=second)
    cluster.wait_caught_up()
    assert (5000, True) == disk_lease(cluster)
    refused = first.cluster("/quorum", "/hold:50")
    assert refused.returncode != 0
    assert "50 is outside 100..20000" in refused.stderr
    cluster.command("/quorum", "/hold:auto", on=first)
    assert (4200, False) == disk_lease(cluster)
    cluster.command("group", "AFTER", "/create", on=second)
    assert cluster.process(first, WORKER) == worker


def disk_lease(cluster: Cluster) -> tuple[int, bool]:
    """Return the duration of the disk lease, and whether it was set explicitly."""
    reported = cluster.query("/quorum", on=cluster.lab[1])
    return reported["hold_ms"], reported["hold_is_set"]


def test_a_broken_iscsi_session_does_not_cost_ownership(cluster: Cluster, storage: IscsiTarget | None) -> None:
    """The real target treats each session as a new initiator. The owner registers again in time."""
    if storage is None:
        pytest.skip("a file has no sessions")
    owner, other = disk_owner(cluster)
    said_before = len(owner.log.read_text(errors="replace"))
    for number in range(3):
        assert storage.break_sessions() > 0
        cluster.command("group", f"THROUGH{number}", "/create", on=other)
    assert disk_owner(cluster)[0] is owner
    output = owner.log.read_text(errors="replace")[said_before:]
    assert "no longer owns the quorum disk" not in output


@pytest.mark.usefixtures("any_disk")
def test_a_node_started_with_fixquorum_is_read_only_and_not_a_member(cluster: Cluster) -> None:
    """The others see the node as down, and it refuses changes. After a normal start it is a member again."""
    first, second = cluster.lab.nodes
    second.stop_service()
    second.wait_service_exit()
    cluster.wait_nodes({first.name: "Up", second.name: "Down"}, on=first)
    second.start_service("/fixquorum")
    eventually(lambda: cluster.query("group", on=second) is not None, "the node responds")
    assert "WEB" in {group["name"] for group in cluster.query("group", on=second)}
    for args in (("group", "NEVER", "/create"), ("/addnodes:NODE9",), ("group", "WEB", "/online", "/wait:1")):
        assert second.cluster(*args).returncode != 0
    assert "fixquorum" in second.cluster("node").stderr
    # It runs nothing and does not listen on the cluster port, so no node can join through it.
    assert cluster.group_footprint(second) == []
    assert ":3343" not in second.run("ss", "-Hlnt").stdout + second.run("ss", "-Hlnu").stdout
    assert cluster.node_states(first)[second.name] == "Down"
    second.stop_service()
    second.wait_service_exit()
    second.start_service()
    cluster.wait_all_up()


@pytest.mark.usefixtures("any_disk")
def test_an_evicted_node_that_takes_the_disk_releases_it(cluster: Cluster) -> None:
    """The node reads of its eviction on the disk, as its owner or just before, then exits and cleans itself up. The
    other node finds the disk free, and the machine can join again.
    """
    first, second = cluster.lab.nodes
    cluster.command("group", "WEB", f"/moveto:{first.name}", "/wait:60", on=first)
    second.stop_service()
    second.wait_service_exit()
    cluster.wait_nodes({first.name: "Up", second.name: "Down"}, on=first)
    cluster.command("node", second.name, "/evict", on=first)
    cluster.wait_nodes({first.name: "Up"}, on=first)
    first.stop_service()
    first.wait_service_exit()

    output = second.log.stat().st_size
    second.start_service()
    second.wait_service_exit()
    reported = second.log.read_text()[output:]
    assert "was evicted from the cluster DEMO (according to the log)" in reported
    assert not second.config.exists() and not (second.data / "keys").exists()

    first.start_service()
    cluster.wait_group(first.name, on=first)
    (token,) = TOKEN.findall(cluster.command(f"/addnodes:{second.name}", on=first))
    cluster.join(second, token)
    cluster.wait_all_up()


@pytest.mark.usefixtures("any_disk")
def test_a_damaged_disk_log_stops_all_nodes_until_it_is_reset(cluster: Cluster) -> None:
    """A sector in the middle of the log is lost while both nodes are down. No node continues automatically."""
    first, second = cluster.lab.nodes
    for number in range(8):
        cluster.command("group", f"G{number}", "/create", on=first)
    second.crash()
    cluster.wait_group(first.name, on=first)
    # The log is discarded below, and the node continues from its database, which lags slightly behind the log.
    eventually(lambda: "G7" in stored_groups(first), "the node has stored the newest group")
    first.crash()
    file = cluster.lab.directory / "quorum.disk"
    _zero_log_sector(file)

    first.boot()
    first.start_service()
    eventually(lambda: "cannot be taken over" in first.tail(), f"the node logs the problem\n{first.tail()}")
    assert "--resetquorumlog" in first.tail()
    assert not cluster.is_active_member(first)
    first.stop_service()
    first.wait_service_exit()
    first.start_service("/nq")
    eventually(
        lambda: "The log on the quorum disk is damaged" in first.cluster("node").stderr, "the node reports the damage"
    )
    reported = first.cluster("node").stderr
    assert "of the log cannot be read" in reported
    assert "It can be read up to entry " in reported
    assert "This node has stored entry " in reported
    assert not cluster.is_active_member(first)
    first.stop_service()
    first.wait_service_exit()
    _damage_the_superblock(file)
    first.start_service("/rq")
    cluster.wait_group(first.name, on=first)
    assert "G7" in {group["name"] for group in cluster.query("group", on=first)}
    second.boot()
    second.start_service()
    cluster.wait_all_up()
    cluster.command("group", "AFTERWARDS", "/create", on=second)


def _damage_the_superblock(file: Path) -> None:
    """Damage the superblock. The slots still identify the disk's cluster."""
    with file.open("r+b") as disk:
        disk.seek(60)
        disk.write(b"?")


def _zero_log_sector(file: Path) -> None:
    content = bytearray(file.read_bytes())
    block = decode_superblock(bytes(content[:SECTOR_BYTES]))
    assert block is not None
    slots = content[FIRST_SLOT_SECTOR * SECTOR_BYTES : (FIRST_SLOT_SECTOR + SLOT_SECTORS) * SECTOR_BYTES]
    place = log_of(decode_slots(bytes(slots), block.disk))
    assert place is not None
    assert place.tail > 4
    at = (area_start(block, place.area) + place.log_start + place.tail // 2) * SECTOR_BYTES
    content[at : at + SECTOR_BYTES] = bytes(SECTOR_BYTES)
    file.write_bytes(content)
