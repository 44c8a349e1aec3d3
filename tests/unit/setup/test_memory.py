"""How a node notices that its data folder is that of an earlier moment."""

from __future__ import annotations

import shutil
from dataclasses import replace
from pathlib import Path

import pytest

from clussvc.setup.memory import Memory, number_of_machine, past_file
from clussvc.setup.node_file import NodeFile


@pytest.fixture
def file(tmp_path: Path) -> NodeFile:
    data = tmp_path / "data"
    data.mkdir()
    return NodeFile(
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


def test_a_folder_that_was_put_back_lacks_what_stands_beside_it(file: NodeFile) -> None:
    """It is noticed at every start, until the node has everything again."""
    memory = Memory(file, machine=nowhere)
    assert not memory.compare((0, 3, 3, 10))
    memory.note((0, 3, 3, 12))
    memory.note((0, 4, 3, 12))
    memory.close()

    assert not Memory(file, machine=nowhere).compare((0, 4, 3, 12))
    assert not Memory(file, machine=nowhere).compare((0, 4, 4, 5))
    for less in [(0, 4, 3, 11), (0, 3, 3, 12)]:
        memory = Memory(file, machine=nowhere)
        assert memory.compare(less)
        assert "put back" in memory.why
        assert Memory(file, machine=nowhere).why == memory.why
        memory.recollect()
        assert not Memory(file, machine=nowhere).why


def test_a_log_that_was_left_is_an_earlier_moment(file: NodeFile) -> None:
    """The former log goes on for a moment beside the new one, and does not count any more."""
    memory = Memory(file, machine=nowhere)
    memory.note((7, 1, 1, 3))
    memory.note((0, 90, 90, 90))
    memory.close()

    assert Memory(file, machine=nowhere).compare((0, 90, 90, 90))


def test_the_past_of_another_node_says_nothing(file: NodeFile) -> None:
    """Nor does one that cannot be read."""
    memory = Memory(file, machine=nowhere)
    memory.note((0, 3, 3, 12))
    memory.close()

    assert not Memory(replace(file, cluster_id="c2"), machine=nowhere).compare((0, 0, 0, 0))
    assert not Memory(replace(file, node_id=2), machine=nowhere).compare((0, 0, 0, 0))
    past = past_file(file.data)
    whole = past.read_bytes()
    for damaged in (b"", b"\n", whole[:40], whole.replace(b"12", b"99"), b"\xff" * 256):
        past.write_bytes(damaged)
        assert not Memory(file, machine=nowhere).compare((0, 0, 0, 0))


def test_a_past_that_cannot_be_written_stops_nobody(file: NodeFile, tmp_path: Path) -> None:
    """The node knows less then, and says so in its log."""
    past_file(file.data).mkdir()
    memory = Memory(file, machine=nowhere)
    memory.note((0, 3, 3, 12))
    memory.close()

    assert not Memory(file, machine=nowhere).compare((0, 0, 0, 0))


def test_a_virtual_machine_that_was_put_back_has_another_number(file: NodeFile, tmp_path: Path) -> None:
    """The first number is no news, and neither is a machine without one; a changed one is, once."""
    numbers = ["", "aa", "aa", "", "bb"]
    assert [Memory(file, machine=lambda each=each: each).why for each in numbers[:-1]] == [""] * 4
    memory = Memory(file, machine=lambda: "bb")
    assert "virtual machine" in memory.why
    memory.recollect()
    assert not Memory(file, machine=lambda: "bb").why

    copy = tmp_path / "copy"
    shutil.copytree(file.data, copy)
    assert Memory(replace(file, data=copy), machine=lambda: "cc").why


def test_the_number_is_read_where_qemu_has_it(tmp_path: Path) -> None:
    """A page with 16 bytes behind the first 40; nothing there is no number."""
    page = tmp_path / "raw"
    assert number_of_machine(page) == ""
    page.write_bytes(bytes(4096))
    assert number_of_machine(page) == ""
    page.write_bytes(bytes(40) + bytes(range(16)) + bytes(4040))
    assert number_of_machine(page) == bytes(range(16)).hex()
