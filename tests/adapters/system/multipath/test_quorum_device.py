"""The quorum disk on paths that fail. The contract tests of all quorum devices cover it too."""

from __future__ import annotations

import contextlib
import errno
import itertools
import queue
from collections.abc import Iterator
from pathlib import Path

import pytest

from clussvc.consensus.devices import multipath_device
from clussvc.consensus.devices.multipath_device import MultipathDevice, move_key
from clussvc.consensus.disk import device_worker
from clussvc.model.errors import ClusterError
from clussvc.model.quorum import Quorum
from clussvc.quorum.disk.messages import Read
from clussvc.system.storage.multipath.paths import is_idle
from clussvc.system.storage.protocols import scsi
from tests.adapters.consensus.devices.device_fixtures import sector
from tests.adapters.consensus.devices.test_contract import refused
from tests.adapters.system.multipath.fakes import Target
from tests.waiting import wait_until

OWNER, RIVAL = 11, 22


@pytest.fixture
def disk(tmp_path: Path) -> Target:
    (tmp_path / "disk").write_bytes(bytes(1 << 16))
    return Target(tmp_path / "disk")


@pytest.fixture
def owner(disk: Target) -> Iterator[MultipathDevice]:
    """The owner, on its first path. It stays there until a test makes it ``impatient``."""
    with contextlib.closing(disk.open(1)) as device:
        device.register(OWNER)
        device.reserve(OWNER)
        yield device


def impatient(device: MultipathDevice, disk: Target) -> None:
    """Have the device compare its paths, until it uses the second one. Later delays then change nothing."""
    patience_s, device._patience_s = device._patience_s, 0.01

    def settle(request: str) -> None:
        if request != "read" or not is_first_probe():
            device._patience_s = patience_s

    probes = itertools.count()

    def is_first_probe() -> bool:
        return next(probes) == 0

    disk.paths(1)[1].before = settle


def test_a_failed_path_is_replaced_within_the_request(disk: Target, owner: MultipathDevice) -> None:
    first, second = disk.paths(1)
    first.fail()
    owner.write(5, sector("second"))
    assert (second, [OWNER], False) == (disk.state.holder, disk.keys, first.may_write)
    second.fail()
    with pytest.raises(ClusterError, match="does not respond"):
        owner.read(5, 1)
    first.repair()
    assert sector("second") == owner.read(5, 1)
    owner.release(OWNER)
    assert disk.state.holder is None


def test_a_write_on_a_silent_path_never_overwrites_a_later_one(disk: Target, owner: MultipathDevice) -> None:
    first, _ = disk.paths(1)
    impatient(owner, disk)
    with first.silent():
        with pytest.raises(ClusterError) as caught:
            owner.write(5, sector("abandoned"))
        assert "device-lost" == caught.value.code
        owner.write(5, sector("acknowledged"))
        owner.release(OWNER)
        assert OWNER == disk.state.holding_key, "without a reservation, the disk would accept the write"
    wait_until(lambda: is_idle(first))
    assert sector("acknowledged") == owner.read(5, 1)


def test_the_key_does_not_return_to_a_path_with_an_abandoned_write(disk: Target, owner: MultipathDevice) -> None:
    first, second = disk.paths(1)
    impatient(owner, disk)
    with first.silent() as held:
        with pytest.raises(ClusterError):
            owner.write(5, sector("abandoned"))
        wait_until(lambda: "write" in held)
        first.repair()  # New requests would pass, but the old one is still held.
        second.fail()
        owner._patience_s = 0.01
        with pytest.raises(ClusterError):
            owner.write(5, sector("next"))
        assert not first.may_write


@pytest.mark.parametrize("fault", ["silent", "standby"])
def test_a_read_leaves_a_useless_path(disk: Target, owner: MultipathDevice, fault: str) -> None:
    def refuse_data(request: str) -> None:
        if request in ("read", "write"):
            raise OSError(errno.EIO, "standby")

    first, _ = disk.paths(1)
    owner.write(5, sector("kept"))
    with first.silent():
        if fault == "standby":
            first.before = refuse_data
        else:
            impatient(owner, disk)
        assert sector("kept") == owner.read(5, 1)


def test_a_preempted_owner_cannot_return_through_its_other_path(disk: Target, owner: MultipathDevice) -> None:
    with contextlib.closing(disk.open(2)) as rival:
        rival.register(RIVAL)
        rival.preempt(RIVAL, OWNER)
    disk.paths(1)[0].fail()
    refused(lambda: owner.write(5, sector("late")), lambda: owner.resume(OWNER), lambda: owner.reserve(OWNER))
    assert [RIVAL] == disk.keys


def test_the_worker_reports_the_paths_of_its_device(owner: MultipathDevice, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(device_worker, "PATH_CHECK_S", 0)
    monkeypatch.setattr(device_worker, "check_identity", lambda *arguments: None)
    monkeypatch.setattr(owner, "path_problem", iter(("", "", "one is lost")).__next__)
    monkeypatch.setattr(owner, "close", lambda: None)
    answers, reported = queue.SimpleQueue(), []
    worker = device_worker.DeviceWorker(Quorum(), "", lambda: owner, answers.put, paths_changed=reported.append)
    worker.start()
    for _ in range(3):
        worker.submit(Read(sector=0, count=1))
        answers.get()
    worker.stop()
    monkeypatch.undo()
    assert ["", "one is lost"] == reported


def key_survives_takeover(takeover_at: int, fail_at: int, *, is_executed: bool) -> bool:
    """Move the key, with a retry, while a rival takes over before one request and another fails."""
    disk, numbers, taken = Target(), itertools.count(), []
    (old, new), (rival,) = disk.paths(1), disk.paths(2, 1)
    for path, action, key in ((old, scsi.REGISTER_AND_IGNORE, OWNER), (old, scsi.RESERVE, OWNER)):
        path.send(action, key, key)

    def lose(request: str) -> None:
        raise OSError(errno.EIO, "no answer")

    def before(request: str) -> None:
        number = next(numbers)
        if number == takeover_at:
            # These are the steps of DiskReservation.acquire.
            rival.send(scsi.REGISTER_AND_IGNORE, 0, RIVAL)
            rival.send(scsi.PREEMPT, RIVAL, OWNER)
            if not rival.send(scsi.RESERVE, RIVAL):
                rival.send(scsi.CLEAR, RIVAL)
                rival.send(scsi.REGISTER_AND_IGNORE, 0, RIVAL)
                assert rival.send(scsi.RESERVE, RIVAL)
            taken.append(True)
        new.after = lose if number == fail_at else lambda request: None
        if number == fail_at and not is_executed:
            lose(request)

    new.before, moved = before, False
    for _ in range(2):
        with contextlib.suppress(OSError):
            moved = multipath_device.move_key(new, OWNER)
            break
    assert not (moved and old.may_write), "the old path must be cut off"
    return bool(taken) and (moved or OWNER in disk.keys or disk.state.holding_key != RIVAL)


def schedules_that_leak() -> list[tuple[int, int, bool]]:
    schedules = itertools.product(range(10), range(10), (False, True))
    return [each for each in schedules if key_survives_takeover(*each[:2], is_executed=each[2])]


def test_no_schedule_brings_the_key_back_after_a_takeover() -> None:
    assert not schedules_that_leak()


def test_registering_the_key_directly_would_bring_it_back(monkeypatch: pytest.MonkeyPatch) -> None:
    def directly(path, key):
        exists = key in path.registrants().keys
        return exists and path.send(scsi.REGISTER_AND_IGNORE, 0, key) and path.send(scsi.PREEMPT, key, key)

    monkeypatch.setattr(multipath_device, move_key.__name__, directly)
    assert schedules_that_leak()
