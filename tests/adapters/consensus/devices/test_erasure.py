"""Erasing a quorum disk that the cluster has left."""

import contextlib
from dataclasses import replace

import pytest

from clussvc.consensus.devices.shared_file import create_file
from clussvc.consensus.disk.device_worker import check_identity
from clussvc.consensus.disk.erasure import erase_released
from clussvc.model.errors import ClusterError
from clussvc.model.quorum import Quorum
from clussvc.quorum.disk.layout import DISK_BYTES_MIN, SECTOR_BYTES, decode_superblock, encode_superblock
from clussvc.service.workers.disk_eraser import DiskEraser
from clussvc.setup.quorum_choice import QuorumRequest, choose, opener
from tests.adapters.consensus.devices.test_choice_running import file as file

SECRET = b"password".ljust(SECTOR_BYTES)


@pytest.fixture
def quorum(file, tmp_path):
    create_file(str(tmp_path / "disk"), DISK_BYTES_MIN)
    return choose(QuorumRequest(place=str(tmp_path / "disk")), file)


@pytest.fixture
def device(file, quorum):
    with contextlib.closing(opener(file, quorum)()) as device:
        for sector in (1, 600, quorum.sectors - 1):
            device.write(sector, SECRET)
        yield device


def leave(device):
    device.write(0, encode_superblock(replace(decode_superblock(device.read(0, 1)), left=True)))


class Interrupted:
    """A device on which something happens after its second write."""

    def __init__(self, device, event):
        self.read = device.read
        self._device, self._event, self._writes = device, event, 0

    def write(self, sector, data):
        self._device.write(sector, data)
        self._writes += 1
        if self._writes == 2:
            self._event()


def test_it_is_erased_only_after_every_node_has_left_it_also_after_a_restart(file, quorum, device, tmp_path):
    leave(device)
    file.run.mkdir()
    DiskEraser(file, lambda: None).remember(quorum)
    settled = [None, None, quorum, quorum, Quorum(generation=1), Quorum(generation=1)]
    eraser = DiskEraser(file, lambda: settled.pop(0))
    while settled:
        assert device.read(600, 1) == SECRET
        eraser.erase_due()

    assert (tmp_path / "disk").read_bytes() == bytes(DISK_BYTES_MIN)
    assert not any((file.run / "released-disks").iterdir())


def test_a_disk_that_was_not_left_or_has_another_id_stays(quorum, device):
    assert not erase_released(device, int(quorum.disk, 16))
    leave(device)
    assert not erase_released(device, int(quorum.disk, 16) ^ 1)
    assert device.read(600, 1) == SECRET


def test_a_half_erased_disk_is_foreign_to_a_node_that_missed_the_change(file, quorum, device):
    def lose_device():
        raise ClusterError("device-lost", "no path")

    leave(device)
    with pytest.raises(ClusterError):
        erase_released(Interrupted(device, lose_device), int(quorum.disk, 16))
    with pytest.raises(ClusterError) as refusal:
        check_identity(device, quorum, file.cluster_id)
    assert refusal.value.code == "device-unsuitable"

    assert erase_released(device, int(quorum.disk, 16))
    assert device.read(600, 1) != SECRET


def test_erasing_stops_when_the_disk_is_prepared_again(file, quorum, device):
    pauses, chosen = [], []

    def prepare():
        chosen.append(choose(QuorumRequest(place=quorum.device), file, generation=2, pause=pauses.append))

    leave(device)
    assert not erase_released(Interrupted(device, prepare), int(quorum.disk, 16))

    assert pauses
    check_identity(device, chosen[0], file.cluster_id)
    assert device.read(600, 1) == SECRET
    assert decode_superblock(device.read(0, 1)).residue
