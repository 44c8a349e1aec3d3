"""Disk log benchmark: commit latency on a quorum disk, measured at the log. Run ``python -m benchmarks.disk_log
PLACE``.

One node owns the disk at ``PLACE`` (a new file, a device or ``iscsi://HOST/TARGET/LUN``; its contents are overwritten)
and proposes 300-byte entries one at a time. The latency runs from the proposal, made on another thread as in the
service, until the log reports the commit. Benchmarks of Raft libraries measure the same interval. For comparison, the
same process alternates this with synchronous 4096-byte writes, through the same adapter, to the last sector of the
disk. Commands take longer; see ``benchmarks.quorum_disk``.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import os
import statistics
import tempfile
import threading
import time
from pathlib import Path
from typing import Any, Final

from clussvc.consensus.devices.factory import open_device
from clussvc.consensus.disk.cipher import KeyRingCipher
from clussvc.consensus.disk.thread import DiskLogThread
from clussvc.model.ids import NodeId
from clussvc.model.ports.devices import QuorumDevice
from clussvc.model.ports.proposals import Outcome, OutcomeKind
from clussvc.model.quorum import Quorum
from clussvc.model.settings import LAN, disk_timing
from clussvc.quorum.disk.layout import SECTOR_BYTES
from clussvc.quorum.disk.messages import DiskLeaseRenewed
from clussvc.setup.node_config import NodeConfig
from clussvc.setup.quorum_choice import QuorumRequest, choose, initiator_name

COMMAND: Final = bytes(300)
TURN: Final = 100
"""Number of entries, and then of writes, in each alternation."""
WRITER_KEY: Final = 0xBE << 40
"""Reservation key of the session that makes the comparison writes."""
CLIENTS: Final = 16
"""Number of concurrent clients in the throughput measurement."""


class _State:
    """State machine that stores nothing, so that only the log is measured."""

    encrypts = True
    retired = False

    highest_node = 2

    mark = "-"

    def has_applied(self, command: bytes) -> bool:
        return True

    def precedes(self, image: bytes) -> bool:
        return True

    def apply(self, index: int, command: bytes) -> bytes:
        return b""

    @property
    def needs_conversion(self) -> bool:
        return False

    def snapshot_for_reset(self) -> bytes:
        return self.snapshot()

    def snapshot(self) -> bytes:
        return b"nothing"

    def restore(self, index: int, image: bytes) -> None:
        """Ignore the snapshot."""


def spread(taken_ms: list[float]) -> dict[str, float]:
    """Return the median, 95th percentile and maximum, in milliseconds."""
    ordered = sorted(taken_ms)
    most = {"median_ms": statistics.median(ordered), "p95_ms": ordered[len(ordered) * 95 // 100], "max_ms": ordered[-1]}
    return {name: round(value, 3) for name, value in most.items()}


def _node_config(directory: Path) -> NodeConfig:
    return NodeConfig(
        cluster="BENCH",
        cluster_id="b" * 32,
        node="NODE1",
        node_id=1,
        addresses=("127.0.0.1",),
        port=3343,
        admin_port=0,
        data=directory,
        socket=directory / "admin.sock",
    )


def _entry(log: DiskLogThread) -> float:
    """Commit one entry and return its latency in milliseconds."""
    done, ended_s = threading.Event(), 0.0

    def answered(outcome: Outcome) -> None:
        nonlocal ended_s
        ended_s = time.perf_counter()
        assert outcome.kind is OutcomeKind.COMMITTED, outcome
        done.set()

    start_s = time.perf_counter()
    log.propose(COMMAND, 10.0, answered)
    assert done.wait(20)
    return (ended_s - start_s) * 1000


def _write(device: QuorumDevice) -> float:
    sector = device.sectors - 1
    start_s = time.perf_counter()
    device.write(sector, bytes(SECTOR_BYTES))
    return (time.perf_counter() - start_s) * 1000


def _per_second(log: DiskLogThread, seconds: float) -> float:
    """Return the entries per second with concurrent clients."""
    counts = [0] * CLIENTS
    end_s = time.perf_counter() + seconds

    def client(number: int) -> None:
        while time.perf_counter() < end_s:
            _entry(log)
            counts[number] += 1

    threads = [threading.Thread(target=client, args=(number,)) for number in range(CLIENTS)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    return sum(counts) / seconds


def measure(place: str, entries: int) -> dict[str, Any]:
    """Run all measurements on one disk."""
    with tempfile.TemporaryDirectory() as name:
        file = _node_config(Path(name))
        quorum: Quorum = choose(QuorumRequest(place=place, erase=True), file)
        held = threading.Event()
        log = DiskLogThread(
            node_id=NodeId(1),
            cluster_id=file.cluster_id,
            boot=1,
            quorum=quorum,
            timing=disk_timing(LAN),
            open_device=lambda: open_device(place, initiator=initiator_name(file), timeout_ms=5_000),
            cipher=KeyRingCipher([b"secret"]),
            state_machine=_State(),
            index=0,
            send=lambda node, frame: None,
            notify=lambda news: held.set() if isinstance(news, DiskLeaseRenewed) else None,
            on_leader_changed=lambda leader, leads: None,
            on_fatal=lambda error: print(f"the log failed: {error}"),
        )
        log.start()
        log.contest(wanted=True, client_networks=1)
        assert held.wait(20), "the node did not acquire the disk"
        device = open_device(place, initiator=initiator_name(file), timeout_ms=5_000)
        if quorum.reservations:
            # Only registrants may write, and this session is separate from the log's.
            device.register(WRITER_KEY)
        taken: list[float] = []
        writes: list[float] = []
        for _ in range(20):
            _entry(log), _write(device)
        while len(taken) < entries:
            taken += [_entry(log) for _ in range(TURN)]
            writes += [_write(device) for _ in range(TURN)]
        found: dict[str, Any] = {
            "write": spread(writes),
            "entry": spread(taken),
            "entries_per_s": round(_per_second(log, 3.0)),
        }
        if quorum.reservations:
            device.unregister(WRITER_KEY)
        device.close()
        log.give_back()
        log.stop()
    ratio = statistics.median(taken) / statistics.median(writes)
    return found | {"ratio": round(ratio, 2)}


def main() -> int:
    """Run the benchmark and print the results as JSON."""
    parser = argparse.ArgumentParser(prog="disk_log", description="Measure the commit latency of a quorum disk.")
    parser.add_argument("place")
    parser.add_argument("--entries", type=int, default=1_000)
    arguments = parser.parse_args()
    with contextlib.suppress(PermissionError):
        # Use real-time priority. On a busy host, both figures would otherwise measure the wait for a processor after
        # the disk has responded.
        os.sched_setscheduler(0, os.SCHED_RR, os.sched_param(1))
    print(json.dumps(measure(arguments.place, arguments.entries)))
    return 0


if __name__ == "__main__":
    raise SystemExit(main())
