"""A quorum file, a block device and a witness that are replaced or deleted while they are in use."""

from __future__ import annotations

import os
import queue
import shutil
import subprocess
from collections.abc import Callable, Iterator
from contextlib import closing
from pathlib import Path

import pytest

from clussvc.consensus.devices.factory import open_device
from clussvc.consensus.devices.file_share_witness import FileShareWitness, WitnessWriter
from clussvc.consensus.devices.file_share_witness import prepare as prepare_witness
from clussvc.consensus.devices.shared_file import create_file
from clussvc.core.events import Event, WitnessChecked
from clussvc.model.errors import ClusterError
from clussvc.model.ids import NodeId
from clussvc.model.voting.witness import Witness
from clussvc.quorum.disk.layout import SECTOR_BYTES
from clussvc.quorum.witness import QueryWitness, WitnessAnswered
from clussvc.service.workers.witness import WitnessManager
from tests.loop_devices import ATTACH_LOOP

SECTOR = bytes(SECTOR_BYTES)
WRITER = WitnessWriter(node=NodeId(1), boot=1)


def replace_by_copy(path: Path) -> None:
    Path(shutil.copy(path, path.with_suffix(".new"))).rename(path)


def replace_directory(path: Path) -> None:
    moved = path.parent.rename(path.parent.with_name("old"))
    shutil.copytree(moved, path.parent)


def assert_every_request_fails(place: Path, change: Callable[[], object]) -> None:
    with closing(open_device(str(place), initiator="", timeout_ms=1_000)) as device:
        device.write(0, SECTOR)
        change()
        for request in (lambda: device.read(0, 1), lambda: device.write(0, SECTOR)):
            with pytest.raises(ClusterError, match="device-replaced"):
                request()


@pytest.mark.parametrize("change", [replace_by_copy, replace_directory, Path.unlink])
def test_a_file_that_has_lost_its_name_is_not_used(tmp_path: Path, change: Callable[[Path], None]) -> None:
    path = tmp_path / "share" / "quorum"
    path.parent.mkdir()
    create_file(str(path), 4 * SECTOR_BYTES)

    assert_every_request_fails(path, lambda: change(path))


@pytest.fixture
def loop_devices(tmp_path: Path) -> Iterator[list[str]]:
    if os.geteuid() or not shutil.which("losetup") or not Path("/dev/loop-control").exists():
        pytest.skip("loop devices need root and losetup")
    devices: list[str] = []
    try:
        for name in ("one", "two"):
            create_file(str(tmp_path / name), 4 * SECTOR_BYTES)
            words = [*ATTACH_LOOP, str(tmp_path / name)]
            devices.append(subprocess.run(words, capture_output=True, text=True, check=True).stdout.strip())
        yield devices
    finally:
        for device in devices:
            subprocess.run(["losetup", "--detach", device], check=True)


def test_a_symlink_redirected_to_another_block_device_is_noticed(tmp_path: Path, loop_devices: list[str]) -> None:
    link, other = tmp_path / "by-id", tmp_path / "next"
    link.symlink_to(loop_devices[0])
    other.symlink_to(loop_devices[1])

    assert_every_request_fails(link, lambda: other.rename(link))


@pytest.fixture
def witness(tmp_path: Path) -> Witness:
    (tmp_path / "share").mkdir()
    return prepare_witness(
        str(tmp_path / "share"), "0" * 16, cluster="c", name="C", nodes=(), writer=WRITER, force=True
    )


def test_a_copy_of_the_witness_does_not_show_a_new_marker(witness: Witness, tmp_path: Path) -> None:
    copy = Witness(path=str(shutil.copytree(witness.path, tmp_path / "copy")), token=witness.token)
    original = FileShareWitness(witness, "c", WRITER)
    original.write_marker(7)

    original.find_marker(7)
    with pytest.raises(ClusterError, match="it is a copy"):
        FileShareWitness(copy, "c", WRITER).find_marker(7)


def test_a_decision_that_a_restore_removed_is_written_again(witness: Witness) -> None:
    told: queue.SimpleQueue[Event] = queue.SimpleQueue()
    keeper = WitnessManager("c", WRITER, told.put)
    keeper.watch(witness)
    try:
        assert told.get(timeout=10).problem == ""
        keeper.submit(QueryWitness(witness=witness, version=3, voters=frozenset(map(NodeId, (1, 2))), drop=NodeId(2)))
        answer = told.get(timeout=10)
        assert isinstance(answer, WitnessAnswered) and answer.decision is not None
        next(Path(witness.path).rglob("decision-3")).unlink()

        keeper.watch(witness)

        seen = told.get(timeout=10)
        assert isinstance(seen, WitnessChecked) and "restored from a backup" in seen.problem
        assert FileShareWitness(witness, "c", WRITER).read(3) == answer.decision
    finally:
        keeper.stop()
