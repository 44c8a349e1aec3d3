"""Tests of the quorum disk log on real threads, where any thread may deliver a proposal or a device reply."""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from clussvc.consensus.devices.shared_file import SharedFile, create_file
from clussvc.consensus.disk.cipher import KeyRingCipher
from clussvc.consensus.disk.thread import DiskLogThread
from clussvc.model.ports.proposals import Outcome, OutcomeKind
from clussvc.model.quorum import Quorum, QuorumKind
from clussvc.model.settings import LAN, disk_timing
from clussvc.quorum.disk.layout import DISK_BYTES_MIN, SECTOR_BYTES, Superblock, encode_superblock, used_sectors
from clussvc.quorum.disk.messages import DiskEvent, DiskLeaseRenewed, DiskLost

LIMIT_S = 20.0
CLUSTER = "c" * 32
SECTORS = used_sectors(DISK_BYTES_MIN // SECTOR_BYTES)
QUORUM = Quorum(kind=QuorumKind.DISK, device="x", disk=f"{7:016x}", sectors=SECTORS)


class Gate(SharedFile):
    """A file whose writes block while the gate is closed."""

    open: threading.Event

    def write(self, sector: int, data: bytes) -> None:
        assert self.open.wait(LIMIT_S)
        super().write(sector, data)


class Entries:
    """A state machine that records commands and asserts that it is never called concurrently."""

    encrypts = True
    retired = False

    highest_node = 1

    mark = "-"

    def has_applied(self, command: bytes) -> bool:
        return True

    def precedes(self, image: bytes) -> bool:
        return True

    def __init__(self) -> None:
        self.applied: list[bytes] = []
        self.busy = threading.Lock()
        self.fail_on = b""

    def apply(self, index: int, command: bytes) -> bytes:
        assert self.busy.acquire(blocking=False), "two let the log act at the same time"
        self.applied.append(command)
        time.sleep(0)
        self.busy.release()
        if command == self.fail_on:
            raise RuntimeError("a broken invariant")
        return b""

    @property
    def needs_conversion(self) -> bool:
        return False

    def snapshot_for_reset(self) -> bytes:
        return self.snapshot()

    def snapshot(self) -> bytes:
        return b"all"

    def restore(self, index: int, image: bytes) -> None:
        """Do nothing: no test restores a snapshot."""


class Member:
    """The owner of the disk."""

    def __init__(self, path: Path, hold_ms: int) -> None:
        create_file(str(path), SECTORS * SECTOR_BYTES)
        self.gate = threading.Event()
        self.gate.set()
        self.entries = Entries()
        self.owns, self.lost, self.failed = threading.Event(), threading.Event(), threading.Event()
        self.errors: list[Exception] = []
        self._path = path
        block = Superblock(cluster=CLUSTER, cluster_name="C", disk=7, sectors=SECTORS, prepared_ms=0)
        device = self.device()
        device.write(0, encode_superblock(block))
        device.close()
        self.log = DiskLogThread(
            node_id=1,
            cluster_id=CLUSTER,
            boot=1,
            quorum=QUORUM,
            timing=disk_timing(LAN, hold_ms),
            open_device=self.device,
            cipher=KeyRingCipher([b"secret"]),
            state_machine=self.entries,
            index=0,
            send=lambda node, frame: None,
            notify=self.told,
            on_leader_changed=lambda leader, leads: None,
            on_fatal=self.fatal,
        )
        self.log.start()
        self.log.contest(wanted=True, client_networks=1)
        assert self.owns.wait(LIMIT_S)

    def device(self) -> Gate:
        """Open the disk."""
        gate = Gate(str(self._path))
        gate.open = self.gate
        return gate

    def told(self, what: DiskEvent) -> None:
        """Record an event for the core."""
        if isinstance(what, DiskLeaseRenewed):
            self.owns.set()
        elif isinstance(what, DiskLost):
            self.lost.set()

    def fatal(self, error: Exception) -> None:
        """Record an error that would end the process."""
        self.errors.append(error)
        self.failed.set()

    def propose(self, command: bytes, timeout_s: float = LIMIT_S) -> list[Outcome]:
        """Propose a command, and return the list that receives its outcome."""
        outcomes: list[Outcome] = []
        self.log.propose(command, timeout_s, outcomes.append)
        return outcomes


@pytest.fixture
def owner(tmp_path: Path, request: pytest.FixtureRequest) -> Iterator[Member]:
    """An owner whose disk lease is long enough to survive a slow write on a busy machine."""
    made = Member(tmp_path / "disk", getattr(request, "param", 5_000))
    yield made
    made.gate.set()
    made.log.stop()


def wait_for(outcomes: list[Outcome]) -> Outcome:
    end_s = time.monotonic() + LIMIT_S
    while not outcomes:
        assert time.monotonic() < end_s, "no outcome"
        time.sleep(0.002)
    assert len(outcomes) == 1
    return outcomes[0]


def test_concurrent_proposals_are_applied_in_one_order(owner: Member) -> None:
    """Every proposal is answered once and applied once, and the log is never entered concurrently."""
    found: list[Outcome] = []

    def client(name: int) -> None:
        for number in range(50):
            found.append(wait_for(owner.propose(b"%d.%d" % (name, number))))

    clients = [threading.Thread(target=client, args=(name,)) for name in range(8)]
    for each in clients:
        each.start()
    for each in clients:
        each.join()
    assert [OutcomeKind.COMMITTED] * 400 == [outcome.kind for outcome in found]
    assert 400 == len(owner.entries.applied) == len(set(owner.entries.applied))
    for name in range(8):
        mine = [command for command in owner.entries.applied if command.startswith(b"%d." % name)]
        assert [b"%d.%d" % (name, number) for number in range(50)] == mine
    assert not owner.errors


@pytest.mark.parametrize("owner", [2_000], indirect=True)
def test_a_hanging_device_blocks_neither_proposers_nor_timers(owner: Member) -> None:
    """The disk lease expires on time although the device thread is blocked. The write in flight has an
    unknown outcome.
    """
    owner.gate.clear()
    first = owner.propose(b"first")
    second = owner.propose(b"second")
    assert owner.lost.wait(LIMIT_S)
    # If a renewal was in flight first, the command was never written.
    assert wait_for(first).kind in (OutcomeKind.UNKNOWN, OutcomeKind.REFUSED)
    assert OutcomeKind.REFUSED is wait_for(second).kind
    owner.gate.set()
    owner.owns.clear()
    assert owner.owns.wait(LIMIT_S), "it takes the disk again"
    assert OutcomeKind.COMMITTED is wait_for(owner.propose(b"third")).kind


def test_a_failure_on_any_thread_stops_the_log(owner: Member) -> None:
    """Entries are applied on the device thread, and an exception there must not be lost."""
    owner.entries.fail_on = b"bad"
    owner.propose(b"bad")
    assert owner.failed.wait(LIMIT_S)
    assert "a broken invariant" in str(owner.errors[0])
    assert OutcomeKind.REFUSED is wait_for(owner.propose(b"next")).kind


def test_the_log_stops_while_the_device_hangs(owner: Member, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("clussvc.consensus.disk.device_worker.STOP_TIMEOUT_S", 0.2)
    owner.gate.clear()
    owner.propose(b"first")
    owner.log.stop()
    assert OutcomeKind.REFUSED is wait_for(owner.propose(b"second")).kind
