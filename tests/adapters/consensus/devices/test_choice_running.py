"""Tests of preparing the next quorum disk of a running cluster: only once, and never while it is in use."""

from __future__ import annotations

import uuid
from dataclasses import replace
from pathlib import Path

import pytest

from clussvc.consensus.devices.factory import open_device
from clussvc.consensus.devices.shared_file import create_file
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.quorum import Quorum, QuorumKind
from clussvc.quorum.disk.layout import (
    DISK_BYTES_MIN,
    FIRST_SLOT_SECTOR,
    SECTOR_BYTES,
    decode_superblock,
    encode_superblock,
)
from clussvc.setup.node_config import NodeConfig
from clussvc.setup.quorum_choice import QuorumRequest, check_disk, choose_on_running, opener
from tests.unit.groups.samples import cluster, node

CLUSTER_ID = "d9a6711baebd41b591887906406e16f2"
THREE = cluster(node(1), node(2), node(3))


@pytest.fixture
def file(tmp_path: Path) -> NodeConfig:
    return NodeConfig(
        cluster="PAYROLL",
        cluster_id=CLUSTER_ID,
        node="NODE1",
        node_id=1,
        addresses=("10.77.0.11",),
        port=3343,
        admin_port=0,
        data=tmp_path,
        socket=tmp_path / "socket",
    )


def chosen(file: NodeConfig, place: object, config: Config = THREE, *, erase: bool = False) -> Quorum:
    return choose_on_running(QuorumRequest(place=str(place), erase=erase), file, config, base_index=40)


def test_a_repeated_change_reuses_the_prepared_disk(file: NodeConfig, tmp_path: Path) -> None:
    """The first attempt's outcome may be unknown, and its update, which names this disk id, may still commit."""
    first = chosen(file, tmp_path / "disk")
    assert (first.generation, first.base_index, first.kind) == (1, 40, QuorumKind.DISK)
    again = choose_on_running(QuorumRequest(place=first.device, erase=True), file, THREE, base_index=90)
    assert again == first


def test_a_disk_with_a_written_slot_requires_force(file: NodeConfig, tmp_path: Path) -> None:
    first = chosen(file, tmp_path / "disk")
    content = bytearray((tmp_path / "disk").read_bytes())
    content[FIRST_SLOT_SECTOR * SECTOR_BYTES] = 1
    (tmp_path / "disk").write_bytes(content)
    with pytest.raises(ClusterError, match="use --erase"):
        chosen(file, first.device)


def test_a_disk_that_was_left_can_be_reused(file: NodeConfig, tmp_path: Path) -> None:
    first = chosen(file, tmp_path / "disk")
    content = bytearray((tmp_path / "disk").read_bytes())
    block = decode_superblock(bytes(content[:SECTOR_BYTES]))
    assert block is not None
    content[:SECTOR_BYTES] = encode_superblock(replace(block, left=True))
    (tmp_path / "disk").write_bytes(content)
    present = replace(THREE, quorum=Quorum(generation=2))
    again = chosen(file, first.device, present)
    assert (again.generation, again.disk != first.disk) == (3, True)


def test_choosing_the_current_disk_returns_the_current_quorum(file: NodeConfig, tmp_path: Path) -> None:
    first = chosen(file, tmp_path / "disk")
    present = replace(THREE, quorum=first)
    before = (tmp_path / "disk").read_bytes()
    (tmp_path / "other name").symlink_to(tmp_path / "disk")
    for place in (first.device, tmp_path / "other name"):
        assert chosen(file, place, present, erase=True) == first
    assert (tmp_path / "disk").read_bytes() == before


def test_nothing_is_written_for_a_change_that_would_be_refused(file: NodeConfig, tmp_path: Path) -> None:
    unsettled = cluster(replace(node(1), unsettled=True), node(2))
    with pytest.raises(ClusterError) as caught:
        chosen(file, tmp_path / "disk", unsettled)
    assert caught.value.code == "quorum-changing"
    assert not (tmp_path / "disk").exists()
    with pytest.raises(ClusterError, match="evict NODE2"):
        chosen(file, "local", replace(THREE, quorum=chosen(file, tmp_path / "disk")))


def test_a_node_that_knows_the_former_disk_by_another_name_finds_the_next_one(file: NodeConfig, tmp_path: Path) -> None:
    """Its configuration file names the disk that was left, or one that no longer exists."""
    former = chosen(file, tmp_path / "former")
    present = chosen(file, tmp_path / "present", replace(THREE, quorum=former))
    create_file(str(tmp_path / "blank"), DISK_BYTES_MIN)
    for name in ("former", "blank", "present"):
        here = replace(file, quorum_device=str(tmp_path / name))
        device = opener(here, present)()
        block = decode_superblock(device.read(0, 1))
        device.close()
        assert block is not None and f"{block.disk:016x}" == present.disk
    here = replace(file, quorum_device=str(tmp_path / "present"))
    device = opener(here, replace(present, device=str(tmp_path / "nowhere")))()
    assert device.sectors == open_device(present.device, initiator="iqn.x", timeout_ms=15_000).sectors
    device.close()


@pytest.mark.parametrize("known_by", ["path", "link", "hard link", "uuid"])
def test_the_disk_of_a_resource_is_never_erased(file: NodeConfig, tmp_path: Path, known_by: str) -> None:
    disk, signature = tmp_path / "disk", uuid.uuid4()
    content = bytes(1_128) + signature.bytes + bytes(DISK_BYTES_MIN)
    disk.write_bytes(content)
    (tmp_path / "link").symlink_to(disk)
    (tmp_path / "hard link").hardlink_to(disk)
    name = {"path": str(disk), "uuid": str(signature)}.get(known_by, str(tmp_path / known_by))
    wanted = QuorumRequest(place=str(disk), erase=True, claimed={"/dev/other": "Other", name: "Data"})

    with pytest.raises(ClusterError, match="resource 'Data'"):
        check_disk(wanted, file)
    with pytest.raises(ClusterError, match="resource 'Data'"):
        choose_on_running(wanted, file, THREE, base_index=40)
    assert content == disk.read_bytes()


def test_a_check_writes_nothing(file: NodeConfig, tmp_path: Path) -> None:
    disk, content = tmp_path / "disk", b"mail" * 1_024 + bytes(DISK_BYTES_MIN)
    disk.write_bytes(content)

    with pytest.raises(ClusterError, match="--erase"):
        check_disk(QuorumRequest(place=str(disk)), file)
    check_disk(QuorumRequest(place=str(disk), erase=True), file, pause=lambda seconds: None)
    check_disk(QuorumRequest(place=str(tmp_path / "new")), file)

    assert (content, False) == (disk.read_bytes(), (tmp_path / "new").exists())
