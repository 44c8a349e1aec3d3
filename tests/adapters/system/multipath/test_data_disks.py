"""The reservation of a data disk with several paths, and the admission of late paths."""

from __future__ import annotations

import contextlib
import errno
import itertools
from collections.abc import Iterator

import pytest

from clussvc.model.errors import ClusterError
from clussvc.system.storage.multipath import keeper, registration
from clussvc.system.storage.multipath.keeper import PathKeeper
from clussvc.system.storage.multipath.paths import is_idle
from clussvc.system.storage.multipath.queueing import NO_PATH_LIMIT_S, QueueGuard
from clussvc.system.storage.multipath.registration import release, seize, take_over
from clussvc.system.storage.protocols import scsi
from clussvc.system.storage.reserved_disks import key_of
from tests.adapters.system.multipath.fakes import NEVER_S, FakeGate, Target
from tests.waiting import wait_until

ONE, TWO = key_of("disk", "NODE1"), key_of("disk", "NODE2")


@pytest.fixture(autouse=True)
def _independent_of_time(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(keeper, "RETRY_S", 0)
    monkeypatch.setattr(registration, "RELEASE_GRACE_S", NEVER_S)


def test_a_takeover_removes_all_paths_of_the_former_owner() -> None:
    disk = Target()
    first, second = disk.paths(1), disk.paths(2)
    assert {each.name for each in first} == take_over(first, "disk", ONE, NEVER_S)
    assert [True, True, False, False] == [each.may_write for each in first + second]
    first[1].fail()

    take_over(second, "disk", TWO, NEVER_S)

    assert [False, False, True, True] == [each.may_write for each in first + second]
    assert ONE == disk.state.aborted


def test_a_disk_that_cannot_abort_is_still_taken_over(monkeypatch: pytest.MonkeyPatch) -> None:
    disk = Target()
    take_over(disk.paths(1), "disk", ONE, NEVER_S)
    path = disk.paths(2)[0]
    send = path.send

    def without_abort(action: int, key: int, other: int = 0) -> bool:
        if action == scsi.PREEMPT_AND_ABORT:
            raise OSError(errno.EOPNOTSUPP, "unknown command")
        return send(action, key, other)

    monkeypatch.setattr(path, "send", without_abort)

    assert take_over([path], "disk", TWO, NEVER_S)
    assert [TWO] == disk.keys


def test_a_silent_path_does_not_block_a_takeover_and_gets_no_registration() -> None:
    disk = Target()
    silent, working = disk.paths(1)
    with silent.silent():
        assert {working.name} == take_over([silent, working], "disk", ONE, 0)
    wait_until(lambda: is_idle(silent))
    assert not silent.may_write


def test_a_takeover_is_refused_without_a_path_or_with_a_foreign_key() -> None:
    disk = Target()
    disk.paths(2)[0].send(scsi.REGISTER_AND_IGNORE, 0, 0x1234)
    with pytest.raises(ClusterError, match="another cluster or program"):
        take_over(disk.paths(1), "disk", ONE, NEVER_S)
    release(disk.paths(2), TWO, NEVER_S)
    assert [0x1234] == disk.keys
    for path in disk.paths(1):
        path.fail()
    with pytest.raises(ClusterError, match="none of its paths answers"):
        take_over(disk.paths(1), "disk", ONE, NEVER_S)


def test_a_disk_without_reservations_is_used_without_them() -> None:
    def refuse(request: str) -> None:
        raise OSError(errno.EOPNOTSUPP, "unknown command")

    down, working = Target().paths(1)
    down.fail()
    working.before = refuse
    assert not take_over([down, working], "disk", ONE, NEVER_S)


@pytest.mark.parametrize("step", range(5))
def test_the_former_owner_may_release_during_a_takeover(step: int) -> None:
    disk, steps = Target(), itertools.count()
    take_over(disk.paths(1), "disk", ONE, NEVER_S)
    (path,) = disk.paths(2, 1)
    path.before = lambda request: next(steps) == step and release(disk.paths(1), ONE, NEVER_S)

    take_over([path], "disk", TWO, NEVER_S)

    assert next(steps) > step and ([TWO], TWO) == (disk.keys, disk.state.holding_key)


@pytest.mark.parametrize("down", [0, 1], ids=["the holder", "another path"])
def test_a_release_also_unregisters_a_path_that_is_down(down: int) -> None:
    disk = Target()
    take_over(paths := disk.paths(1, 3), "disk", ONE, NEVER_S)
    assert disk.state.holder is paths[0]
    paths[down].fail()
    release(paths, ONE, NEVER_S)
    assert ([], None) == (disk.keys, disk.state.holder)


def owner_with_a_late_path(disk: Target) -> tuple[PathKeeper, FakeGate]:
    """Return the keeper of a node whose second path was down at the takeover, and has just returned."""
    working, late = disk.paths(1)
    for action, other in ((scsi.REGISTER_AND_IGNORE, ONE), (scsi.RESERVE, 0)):
        working.send(action, ONE, other)
    gate = FakeGate([working, late])
    made = PathKeeper(gate, ONE, {working.name}, lambda text: None)
    late.fail()
    assert {late.name} == made.due() and made.tend(late.name)
    assert [working.name] == list(gate.in_map)
    with pytest.raises(OSError, match="down"):
        made.tend(late.name)
    late.repair()
    return made, gate


def test_a_late_path_joins_the_map_once_it_is_registered() -> None:
    disk = Target()
    made, gate = owner_with_a_late_path(disk)
    for _ in range(2):
        assert made.tend(*made.due())
    assert (2, [ONE, ONE], set()) == (len(gate.in_map), disk.keys, made.due())


def test_a_stop_does_not_leave_an_unconfirmed_registration_of_a_preempted_node() -> None:
    disk, steps = Target(), itertools.count()
    made, gate = owner_with_a_late_path(disk)
    late = disk.paths(1)[1]

    def interfere(request: str) -> None:
        step = next(steps)
        if step == 2:  # Two queries have found this node to be the holder, and the registration follows.
            take_over(disk.paths(2), "disk", TWO, NEVER_S)
        elif step in (3, 4):
            assert late.may_write and late.name in gate.claims
            made.stop()
            raise OSError(errno.EIO, "the path is down")

    late.before = interfere

    assert not made.tend(late.name)
    assert next(steps) > 4 and not late.may_write


def test_a_failed_path_stays_in_the_map_unless_the_target_has_forgotten_it() -> None:
    disk = Target()
    _, path = disk.paths(1)
    gate = FakeGate(disk.paths(1))
    made = PathKeeper(gate, ONE, take_over(disk.paths(1), "disk", ONE, NEVER_S), lambda text: None)
    for is_forgotten in (False, True):
        gate.in_map[path.name] = False
        assert not made.due()
        if is_forgotten:
            del disk.state.keys[path]
        gate.in_map[path.name] = True
        made.tend(*made.due())
        assert is_forgotten == bool(gate.outside)
    made.tend(*made.due())
    assert path.may_write and path.name in gate.in_map


REQUESTS = 9
"""More than an admission with one failure makes."""


def leaks(preempt_at: int, release_at: int, fail_at: int, *, is_executed: bool) -> bool:
    """Admit a path while another node takes over and releases the disk before the requests with these numbers, and one
    request fails. Return whether the path could ever have written to the other node's disk.

    multipathd may add a path at any moment, so only a claim counts as protection.
    """
    disk = Target()
    made, gate = owner_with_a_late_path(disk)
    late, (rival,), numbers, found = disk.paths(1)[1], disk.paths(2, 1), itertools.count(), []

    def observe() -> None:
        found.append(disk.state.holding_key == TWO and late.may_write and late.name not in gate.claims)

    def before(request: str) -> None:
        number = next(numbers)
        if number == preempt_at:
            assert rival.send(scsi.REGISTER_AND_IGNORE, 0, TWO) and seize(rival, "disk", TWO)
        if number == release_at:
            rival.send(scsi.REGISTER_AND_IGNORE, 0, 0)
        observe()
        late.after = lose if number == fail_at else lambda request: observe()
        if number == fail_at and not is_executed:
            lose(request)

    def lose(request: str) -> None:
        raise OSError(errno.EIO, "no answer")

    late.before = before
    for _ in range(2):
        with contextlib.suppress(OSError):
            made.tend(late.name)
        observe()
    return any(found)


def schedules_that_leak() -> Iterator[tuple[int, int, int, bool]]:
    numbers = range(REQUESTS + 1)
    return (
        (preempt_at, release_at, fail_at, is_executed)
        for preempt_at, release_at in itertools.combinations_with_replacement(numbers, 2)
        for fail_at, is_executed in itertools.product(numbers, (False, True))
        if leaks(preempt_at, release_at, fail_at, is_executed=is_executed)
    )


def test_no_schedule_lets_a_preempted_node_write_through_a_late_path() -> None:
    assert not list(schedules_that_leak())


def test_checking_only_before_the_registration_would_leak(monkeypatch: pytest.MonkeyPatch) -> None:
    """That is what multipathd does with a reservation_key."""

    def admit(path, key):
        return path.registrants().holder == key and path.send(scsi.REGISTER_AND_IGNORE, 0, key)

    monkeypatch.setattr(registration, "admit", admit)
    assert any(schedules_that_leak())


def test_registering_without_a_claim_would_leak(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(FakeGate, "claimed", lambda self, name: contextlib.nullcontext())
    assert any(schedules_that_leak())


def test_ending_the_claim_after_an_error_would_leak(monkeypatch: pytest.MonkeyPatch) -> None:
    def admit(path, key, real=registration.admit):
        with contextlib.suppress(OSError):
            return real(path, key)
        return False

    monkeypatch.setattr(registration, "admit", admit)
    assert any(schedules_that_leak())


class Map:
    def __init__(self, *, queue: bool) -> None:
        self.queue, self.works = queue, True

    def paths(self) -> dict[str, bool]:
        return {"sda": self.works, "sdb": False}

    def queues(self) -> bool:
        return self.queue

    def set_queueing(self, *, queue: bool) -> None:
        self.queue = queue


def test_requests_wait_for_a_path_only_for_a_while_and_only_under_a_lease() -> None:
    disk, never_queues, urgent = Map(queue=True), Map(queue=False), [True]
    guard = QueueGuard([disk, never_queues], lambda: bool(urgent))

    def queues_at(now_s: float) -> bool:
        guard.check(now_s)
        return disk.queue

    assert queues_at(0), "it has a path"
    urgent.clear()
    disk.works = never_queues.works = False
    assert queues_at(10) and queues_at(9 + NO_PATH_LIMIT_S) and not queues_at(10 + NO_PATH_LIMIT_S)
    disk.works = True
    assert queues_at(100)
    disk.works = False
    urgent.append(True)
    assert not queues_at(101)
    disk.queue = True  # multipathd does that.
    assert not queues_at(102)
    guard.stop()
    assert (True, False) == (queues_at(103), never_queues.queue)
