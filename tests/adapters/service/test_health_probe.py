"""The health probe of a node's disk, on real directories."""

from __future__ import annotations

import errno
import os
import subprocess
import sys
import threading
from dataclasses import replace
from pathlib import Path

import pytest

from clussvc.model.states import HealthFault
from clussvc.model.view import DisksView
from clussvc.quorum.membership.node_health import NodeProbeResult
from clussvc.service.workers import health_probe
from clussvc.service.workers.health_probe import (
    JOINING_BYTES,
    MEMBER_BYTES,
    HealthProber,
    diagnose_write,
    others_can_write,
    try_to_write,
)
from cluster_cli.lab.lab import eventually
from tests.unit.diagnostics.samples import MEMBER, healthy

REPOSITORY = Path(__file__).resolve().parents[3]
ON_A_SMALL_DISK = f"""
import subprocess, sys
from pathlib import Path
from clussvc.service.workers.health_probe import try_to_write
folder = Path(sys.argv[1])
subprocess.run(["mount", "-t", "tmpfs", "-o", "size=256k", "none", folder], check=True)
print(repr(try_to_write(folder / "run", {MEMBER_BYTES})))
print(try_to_write(folder / "run", {JOINING_BYTES}))
subprocess.run(["mount", "-o", "remount,ro", folder], check=True)
print(try_to_write(folder / "run", {MEMBER_BYTES}))
"""


def test_the_probe_file_is_removed(tmp_path: Path) -> None:
    assert try_to_write(tmp_path / "run", JOINING_BYTES) is None
    assert list((tmp_path / "run").iterdir()) == []


def test_a_file_in_the_way_is_named(tmp_path: Path) -> None:
    (tmp_path / "run").write_text("")

    result = diagnose_write(tmp_path / "run", try_to_write(tmp_path / "run", MEMBER_BYTES))

    assert str(tmp_path / "run") in result.unwritable


@pytest.mark.parametrize(
    ("number", "fault"),
    [
        (errno.ENOSPC, HealthFault.UNWRITABLE),
        (errno.EDQUOT, HealthFault.UNWRITABLE),
        (errno.EROFS, HealthFault.UNWRITABLE),
        (errno.EMFILE, HealthFault.EXHAUSTED),
        (errno.ENOMEM, HealthFault.EXHAUSTED),
        (errno.EIO, HealthFault.WRITE_ERROR),
        (errno.EACCES, HealthFault.WRITE_ERROR),
    ],
)
def test_only_a_full_or_read_only_disk_is_called_so(tmp_path: Path, number: int, fault: HealthFault) -> None:
    assert fault is diagnose_write(tmp_path, OSError(number, os.strerror(number))).write_fault


@pytest.mark.namespaces
@pytest.mark.skipif(os.geteuid() != 0, reason="mounting needs root")
def test_a_nearly_full_disk_suffices_for_a_member_but_not_for_joining(tmp_path: Path) -> None:
    """A read-only disk suffices for neither."""
    done = subprocess.run(
        ["unshare", "--mount", sys.executable, "-c", ON_A_SMALL_DISK, str(tmp_path)],
        cwd=REPOSITORY,
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    member, newcomer, read_only = done.stdout.splitlines()
    assert member == "None"
    assert "No space left on device" in newcomer
    assert "Read-only file system" in read_only


def test_a_hung_write_and_its_recovery_are_detected(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(health_probe, "STUCK_S", 0.2)
    monkeypatch.setattr(health_probe, "WRITE_RETRY_S", 0.05)
    answers = threading.Event()
    monkeypatch.setattr(health_probe.os, "fdatasync", lambda descriptor: answers.wait(60))
    told: list[NodeProbeResult] = []
    watcher = HealthProber(
        tmp_path / "run",
        unreached=lambda: {2: "no answer"},
        is_member=lambda: False,
        notify=lambda event: told.append(event.probe),
    )
    watcher.start()
    try:
        eventually(lambda: told and told[-1].stuck, "the core is told that the disk hangs")
        assert told[-1].unwritable
        assert told[-1].unreachable == {2: "no answer"}
        answers.set()
        eventually(lambda: not told[-1].unwritable and not told[-1].stuck, "and that it answers again")
    finally:
        answers.set()
        watcher.stop()


def test_a_disk_on_which_every_write_hangs_stays_stuck(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(health_probe, "STUCK_S", 0.1)
    monkeypatch.setattr(health_probe, "POLL_INTERVAL_S", 0.01)
    recovered, writes, stuck = threading.Event(), [], []
    monkeypatch.setattr(health_probe.os, "fdatasync", lambda descriptor: writes.append(recovered.wait(0.15)))
    prober = HealthProber(
        tmp_path,
        unreached=dict,
        is_member=lambda: True,
        notify=lambda event: stuck.append(event.probe.stuck),
        is_replaceable=lambda: True,
    )
    prober.start()
    try:
        eventually(lambda: len(writes) > 3 and True in stuck, "several writes have finished")
        assert stuck[stuck.index(True) :] == [True]
        recovered.set()
        eventually(lambda: not stuck[-1], "a fast write ends the fault")
    finally:
        prober.stop()


@pytest.mark.parametrize(
    ("heard", "disks", "expected"),
    [
        ({1, 2, 3}, DisksView(slow_ms={1: 8_000, 2: 400}), True),
        ({1, 2, 3}, DisksView(slow_ms={2: 8_000}), False),
        ({1, 2, 3}, DisksView(faults={3: HealthFault.STUCK}), False),
        ({1, 2}, DisksView(), False),
    ],
)
def test_only_a_quorum_with_responding_disks_replaces_a_node(heard: set, disks: DisksView, expected: bool) -> None:
    assert expected == others_can_write(healthy(), replace(MEMBER, heard=frozenset(heard), disks=disks))
