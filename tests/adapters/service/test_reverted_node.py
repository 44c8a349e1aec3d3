"""Nodes whose data directory was reverted to an earlier copy, with three real services on loopback."""

from __future__ import annotations

import shutil
import signal
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.adapters.service.test_daemon import LIMIT_S, Machine, free_port, token_for
from tests.waiting import wait_until


def snapshot(machine: Machine, copy: Path) -> None:
    """Take a consistent copy of the data directory while its database has the node as a member."""
    machine.wait_up()
    assert machine.ask("events") and machine.process is not None
    machine.process.send_signal(signal.SIGSTOP)
    threads = Path(f"/proc/{machine.process.program}/task")
    wait_until(lambda: all(") T " in each.read_text() for each in threads.glob("*/stat")), "it stands still")
    shutil.copytree(machine.data, copy, ignore=shutil.ignore_patterns("*.sock"))
    machine.process.send_signal(signal.SIGCONT)


@pytest.fixture
def three(tmp_path: Path) -> Iterator[list[Machine]]:
    """A running cluster of three nodes. NODE1 has a copy of its data directory from when it was alone."""
    port = free_port()
    machines = [Machine(tmp_path, number, port) for number in (1, 2, 3)]
    first, *others = machines
    try:
        assert first.create().returncode == 0
        first.start()
        first.wait_up()
        snapshot(first, first.folder / "alone")
        for machine in others:
            first.wait_up()
            done = machine.join(token_for(first, machine.name))
            assert done.returncode == 0, done.stderr
            machine.start()
        first.wait_up("NODE1", "NODE2", "NODE3")
        yield machines
    finally:
        for machine in machines:
            machine.end()


def groups(machine: Machine) -> set[str]:
    return {group["name"] for group in machine.ask("group") or ()}


def test_acknowledged_changes_survive_a_reverted_node(three: list[Machine]) -> None:
    """NODE1 and NODE3 acknowledge a new group while NODE2 is down, and NODE3 is then reverted.

    NODE3 reports that, and does not form a quorum with NODE2 without the group. When NODE1 returns, the group exists
    and NODE3 votes again.
    """
    first, second, third = three
    copy = third.folder / "copy"
    wait_until(lambda: first.ask("/quorum")["voters"] == ["NODE1", "NODE2", "NODE3"], "all have a vote")
    snapshot(third, copy)
    second.kill()
    wait_until(
        lambda: "LATE" in groups(first) or not first.cluster("group", "LATE", "/create").returncode, "it is made"
    )
    for machine in (first, third):
        machine.kill()
    third.data.rename(third.folder / "lost")  # Rename rather than delete: its monitor may still be using the directory.
    copy.rename(third.data)

    for machine in (second, third):
        machine.start()
    wait_until(
        lambda: "was reverted to an earlier state" in third.cluster("node").stderr, "NODE3 says what has happened"
    )
    # Leave time for several elections, which NODE2 would win if NODE3 voted.
    time.sleep(3)
    first.start()
    for machine in (second, third):
        wait_until(lambda machine=machine: "LATE" in groups(machine), f"{machine.name} has the group")  # type: ignore[misc]
    wait_until(lambda: "reverted" not in third.cluster("node").stderr, "NODE3 has a vote again")
    second.kill()
    wait_until(lambda: first.cluster("group", "AGAIN", "/create").returncode == 0, "NODE1 and NODE3 are a majority")

    # Reverted to a state without peers, the node would run everything a second time. It exits as soon as a peer
    # connects.
    first.kill()
    first.data.rename(first.folder / "lost")
    (first.folder / "alone").rename(first.data)
    first.start()
    assert first.process is not None
    assert first.process.wait(LIMIT_S) == 70
    first.process = None
    assert "node-outdated" in first.refused()
