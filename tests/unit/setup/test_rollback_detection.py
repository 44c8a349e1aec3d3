"""How a node notices that its data folder is that of an earlier moment."""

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


def test_a_folder_that_was_put_back_lacks_what_stands_beside_it(file: NodeConfig) -> None:
    """It is noticed at every start, until the node has everything again."""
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
        assert "put back" in memory.reverted_reason
        assert RollbackDetector(file, machine=nowhere).reverted_reason == memory.reverted_reason
        memory.clear_reverted()
        assert not RollbackDetector(file, machine=nowhere).reverted_reason


def test_a_log_that_was_left_is_an_earlier_moment(file: NodeConfig) -> None:
    """The former log goes on for a moment beside the new one, and does not count any more."""
    memory = RollbackDetector(file, machine=nowhere)
    memory.record_position((7, 1, 1, 3))
    memory.record_position((0, 90, 90, 90))
    memory.close()

    assert RollbackDetector(file, machine=nowhere).detect_rollback((0, 90, 90, 90))


def test_the_past_of_another_node_says_nothing(file: NodeConfig) -> None:
    """Nor does one that cannot be read."""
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


def test_a_past_that_cannot_be_written_stops_nobody(file: NodeConfig, tmp_path: Path) -> None:
    """The node knows less then, and says so in its log."""
    high_water_file(file.data).mkdir()
    memory = RollbackDetector(file, machine=nowhere)
    memory.record_position((0, 3, 3, 12))
    memory.close()

    assert not RollbackDetector(file, machine=nowhere).detect_rollback((0, 0, 0, 0))


def test_a_virtual_machine_that_was_put_back_has_another_number(file: NodeConfig, tmp_path: Path) -> None:
    """The first number is no news, and neither is a machine without one; a changed one is, once."""
    numbers = ["", "aa", "aa", "", "bb"]
    assert [RollbackDetector(file, machine=lambda each=each: each).reverted_reason for each in numbers[:-1]] == [""] * 4
    memory = RollbackDetector(file, machine=lambda: "bb")
    assert "virtual machine" in memory.reverted_reason
    memory.clear_reverted()
    assert not RollbackDetector(file, machine=lambda: "bb").reverted_reason

    copy = tmp_path / "copy"
    shutil.copytree(file.data, copy)
    assert RollbackDetector(replace(file, data=copy), machine=lambda: "cc").reverted_reason


def test_the_number_is_read_where_qemu_has_it(tmp_path: Path) -> None:
    """A page with 16 bytes behind the first 40; nothing there is no number."""
    page = tmp_path / "raw"
    assert vm_generation_id(page) == ""
    page.write_bytes(bytes(4096))
    assert vm_generation_id(page) == ""
    page.write_bytes(bytes(40) + bytes(range(16)) + bytes(4040))
    assert vm_generation_id(page) == bytes(range(16)).hex()
