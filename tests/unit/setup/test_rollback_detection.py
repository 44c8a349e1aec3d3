"""Rollback detection: how a node notices that its data directory was reverted."""

from __future__ import annotations

import shutil
from dataclasses import replace
from pathlib import Path

import pytest

from clussvc.setup.node_config import NodeConfig
from clussvc.setup.rollback_detection import RollbackDetector, high_water_file, vm_generation_id


@pytest.fixture
def file(tmp_path: Path) -> NodeConfig:
    data = tmp_path / "data"
    data.mkdir()
    return NodeConfig(
        cluster="T",
        cluster_id="c1",
        node="NODE1",
        node_id=1,
        addresses=("127.0.0.1",),
        port=3343,
        admin_port=0,
        data=data,
        socket=tmp_path / "admin.sock",
    )


def nowhere() -> str:
    return ""


def test_a_log_behind_the_recorded_position_marks_the_node_as_reverted(file: NodeConfig) -> None:
    """The mark survives restarts until the node has caught up."""
    memory = RollbackDetector(file, machine=nowhere)
    assert not memory.detect_rollback((0, 3, 3, 10))
    memory.record_position((0, 3, 3, 12))
    memory.record_position((0, 4, 3, 12))
    memory.close()

    assert not RollbackDetector(file, machine=nowhere).detect_rollback((0, 4, 3, 12))
    assert not RollbackDetector(file, machine=nowhere).detect_rollback((0, 4, 4, 5))
    for less in [(0, 4, 3, 11), (0, 3, 3, 12)]:
        memory = RollbackDetector(file, machine=nowhere)
        assert memory.detect_rollback(less)
        assert "reverted" in memory.reverted_reason
        assert RollbackDetector(file, machine=nowhere).reverted_reason == memory.reverted_reason
        memory.clear_reverted()
        assert not RollbackDetector(file, machine=nowhere).reverted_reason


def test_a_previous_log_generation_counts_as_an_earlier_position(file: NodeConfig) -> None:
    """The previous log keeps running for a moment beside the new one, and its positions are not recorded."""
    memory = RollbackDetector(file, machine=nowhere)
    memory.record_position((7, 1, 1, 3))
    memory.record_position((0, 90, 90, 90))
    memory.close()

    assert RollbackDetector(file, machine=nowhere).detect_rollback((0, 90, 90, 90))


def test_a_foreign_or_damaged_position_file_is_ignored(file: NodeConfig) -> None:
    memory = RollbackDetector(file, machine=nowhere)
    memory.record_position((0, 3, 3, 12))
    memory.close()

    assert not RollbackDetector(replace(file, cluster_id="c2"), machine=nowhere).detect_rollback((0, 0, 0, 0))
    assert not RollbackDetector(replace(file, node_id=2), machine=nowhere).detect_rollback((0, 0, 0, 0))
    past = high_water_file(file.data)
    whole = past.read_bytes()
    for damaged in (b"", b"\n", whole[:40], whole.replace(b"12", b"99"), b"\xff" * 256):
        past.write_bytes(damaged)
        assert not RollbackDetector(file, machine=nowhere).detect_rollback((0, 0, 0, 0))


def test_an_unwritable_position_file_is_tolerated(file: NodeConfig, tmp_path: Path) -> None:
    """The node then merely cannot detect a rollback this way."""
    high_water_file(file.data).mkdir()
    memory = RollbackDetector(file, machine=nowhere)
    memory.record_position((0, 3, 3, 12))
    memory.close()

    assert not RollbackDetector(file, machine=nowhere).detect_rollback((0, 0, 0, 0))


def test_a_changed_vm_generation_id_marks_the_node_as_reverted(file: NodeConfig, tmp_path: Path) -> None:
    """The first id and a missing id are not changes. A changed id is detected once."""
    numbers = ["", "aa", "aa", "", "bb"]
    assert [RollbackDetector(file, machine=lambda each=each: each).reverted_reason for each in numbers[:-1]] == [""] * 4
    memory = RollbackDetector(file, machine=lambda: "bb")
    assert "virtual machine" in memory.reverted_reason
    memory.clear_reverted()
    assert not RollbackDetector(file, machine=lambda: "bb").reverted_reason

    copy = tmp_path / "copy"
    shutil.copytree(file.data, copy)
    assert RollbackDetector(replace(file, data=copy), machine=lambda: "cc").reverted_reason


def test_the_vm_generation_id_is_read_from_qemu_fw_cfg(tmp_path: Path) -> None:
    """The id is the 16 bytes after the first 40 of a page. Zeros mean that there is none."""
    page = tmp_path / "raw"
    assert vm_generation_id(page) == ""
    page.write_bytes(bytes(4096))
    assert vm_generation_id(page) == ""
    page.write_bytes(bytes(40) + bytes(range(16)) + bytes(4040))
    assert vm_generation_id(page) == bytes(range(16)).hex()
