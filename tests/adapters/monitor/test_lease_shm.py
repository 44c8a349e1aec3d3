"""The lease in shared memory: the deadman accepts only extensions that were written in time."""

from __future__ import annotations

import os
import threading
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from clussvc.model.monitor_messages import DeadmanFired, LeaseExtended, MonitorReport
from clussvc.monitor.failsafe import deadman
from clussvc.monitor.failsafe.deadman import Deadman, LeaseExpiry
from clussvc.plugin.monitor_link import lease_shm
from clussvc.plugin.monitor_link.lease_shm import SharedLease, make_lease_memory
from clussvc.system.syscalls import arm_boottime_timer, boottime_ms
from tests.adapters.resources.conftest import Driver, wait_until

LEASE_MS = 2_000
"""Longer than the stalls of a busy machine."""


class Watched:
    """A deadman, its shared lease, and the times at which it fired."""

    def __init__(self) -> None:
        self.fired: list[int] = []
        self._released = threading.Event()
        descriptor = make_lease_memory()
        self.word = SharedLease(descriptor)
        self.deadman = Deadman(self._fire, SharedLease(descriptor))
        os.close(descriptor)
        self.deadman.start()

    def _fire(self, expiry: LeaseExpiry) -> None:
        self.fired.append(expiry.ended_ms)


@pytest.fixture
def watched() -> Iterator[Watched]:
    made = Watched()
    yield made
    # Its thread lives as long as this process, so end the lease to leave it idle.
    made.word.write(0, 0)
    made.deadman.extend(boottime_ms())
    wait_until(lambda: not made.deadman.lease_runs(), "the deadman is out of work")


def test_the_shared_lease_round_trips() -> None:
    """The values are read through a second mapping of the same memory."""
    descriptor = make_lease_memory()
    writer, reader = SharedLease(descriptor), SharedLease(descriptor)
    os.close(descriptor)

    assert (0, 0) == reader.read()
    writer.write(65_535, 1 << 47)
    assert (65_535, 1 << 47) == reader.read()
    writer.write(65_536, 5)
    assert (0, 5) == reader.read()
    assert reader.budget_ms == 0
    writer.budget_ms = 300
    assert (reader.budget_ms, reader.read()) == (300, (0, 5))


def test_a_lease_is_extended_through_shared_memory_alone(watched: Watched) -> None:
    """Each extension is written before the previous expiry. The deadman fires when they stop."""
    first_ms = boottime_ms() + LEASE_MS
    watched.word.write(1, first_ms)
    watched.deadman.extend(first_ms)
    while boottime_ms() < first_ms + LEASE_MS:
        time.sleep(0.1)
        watched.word.write(1, boottime_ms() + LEASE_MS)
        assert watched.deadman.lease_runs()
    assert [] == watched.fired

    _, until_ms = watched.word.read()
    wait_until(lambda: watched.fired, "it fires when nothing more is written")
    assert [until_ms] == watched.fired
    assert not watched.deadman.lease_runs()


def test_a_gap_is_detected_however_late_the_deadman_checks(watched: Watched) -> None:
    """The gap counter shows that the lease had expired before it was extended."""
    until_ms = boottime_ms() + 50
    watched.word.write(1, until_ms)
    watched.deadman.extend(until_ms)
    watched.word.write(2, boottime_ms() + 60_000)

    wait_until(lambda: watched.fired, "it fires")
    assert [until_ms] == watched.fired


def test_after_a_gap_the_next_lease_counts(watched: Watched) -> None:
    """The command that follows a gap synchronises the gap counter, and shared memory is trusted again."""
    watched.word.write(1, boottime_ms() + 20)
    watched.deadman.extend(boottime_ms() + 20)
    wait_until(lambda: watched.fired, "it fires")
    sent_ms = boottime_ms() + LEASE_MS
    watched.word.write(2, sent_ms)
    watched.deadman.extend(sent_ms)
    watched.word.write(2, boottime_ms() + 60_000)
    wait_until(lambda: boottime_ms() > sent_ms + 300, "the end that was sent has passed")

    assert 1 == len(watched.fired)
    assert watched.deadman.lease_runs()


def turns_of_main_loop(pid: int) -> int:
    """Return how often the main thread of a process has slept."""
    status = Path(f"/proc/{pid}/task/{pid}/status").read_text()
    return int(next(line.split()[1] for line in status.splitlines() if line.startswith("voluntary_ctxt_switches")))


def test_lease_extensions_do_not_wake_the_monitor(tmp_path: Path) -> None:
    """The main loop sleeps through two hundred extensions, and the deadman fires when they stop."""
    driver = Driver(tmp_path / "run").start(lease=False)
    try:
        driver.host.send(LeaseExtended(until_ms=boottime_ms() + 2_000))
        assert driver.host.pid is not None
        before = turns_of_main_loop(driver.host.pid)
        for _ in range(200):
            driver.host.send(LeaseExtended(until_ms=boottime_ms() + 2_000))
            time.sleep(0.02)
        # It still wakes a few times a second for pings and housekeeping.
        assert turns_of_main_loop(driver.host.pid) - before < 100
        assert [] == [report for report in driver.reports if isinstance(report, DeadmanFired)]
        fired: MonitorReport = driver.wait(DeadmanFired)
        assert isinstance(fired, DeadmanFired)
    finally:
        driver.finish()


@pytest.mark.parametrize("rate", [11 / 12, 13 / 12])
def test_the_deadman_disregards_a_slewed_clock(monkeypatch: pytest.MonkeyPatch, rate: float) -> None:
    """Time is simulated: it jumps to each expiry of the timer, which runs on the slewed clock."""
    true_ms, fired = [1_000.0], []

    def arm(timer: int, at_ms: int) -> None:
        true_ms[0] = (at_ms + 0.01) / rate
        arm_boottime_timer(timer, 1)

    monkeypatch.setattr(lease_shm, "steady_ms", lambda: int(true_ms[0]))
    monkeypatch.setattr(lease_shm, "boottime_lead_ms", lambda: round(true_ms[0] * (rate - 1)))
    monkeypatch.setattr(deadman, "boottime_ms", lambda: int(true_ms[0] * rate))
    monkeypatch.setattr(deadman, "arm_boottime_timer", arm)
    descriptor = make_lease_memory()
    lease, until_ms = SharedLease(descriptor), round(1_000 * rate) + 6_000
    os.close(descriptor)
    switch = Deadman(lambda _: fired.append(true_ms[0]), lease)
    lease.write(1, until_ms)
    switch.extend(until_ms)
    switch.start()

    wait_until(lambda: fired, "it fires")
    assert 7_000 <= fired[0] <= 7_002


def test_an_expiry_whose_lead_is_not_yet_written_is_on_the_kernels_clock(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(lease_shm, "boottime_ms", lambda: -5)
    descriptor = make_lease_memory()
    lease = SharedLease(descriptor)
    lease.write(1, 1_000)
    assert lease.now_ms() != -5
    os.pwrite(descriptor, bytes(range(8)), 0)
    os.close(descriptor)
    assert lease.now_ms() == -5
