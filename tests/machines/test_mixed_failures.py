"""A mirrored disk with a witness loses no synced write in mixed failures, and recovers without any command.

Recovery only uses power switches and cables. Each kind of failure occurs once, and more follow until CLUSSVC_BUDGET_S
has passed. CLUSSVC_SEED selects their order. The suite ``mirror-soak`` sets both.
"""

from __future__ import annotations

import os
import random
import socket
import threading
import time
from contextlib import closing

import pytest

from tests.machines import writer
from tests.machines.forming import query, wait_witness_open
from tests.machines.pair import HOST, wait_for

BUDGET_S = int(os.environ.get("CLUSSVC_BUDGET_S", "0"))
SEED = int(os.environ.get("CLUSSVC_SEED", "1"))
WRITER = f"/usr/bin/python3 -I -S {writer.__file__}"
MOUNT_POINT = "/srv/FILES"


class Acknowledgements:
    """Collects the writer's reports on the host, where no failure can erase them."""

    def __init__(self):
        self.counts = {}
        """The number of synced records of each run of the writer, oldest run first."""
        self.overlaps = []
        """Runs that synced a record after a later run had done so."""
        self._socket = socket.socket(type=socket.SOCK_DGRAM)
        self._socket.bind((HOST, 0))
        self.port = self._socket.getsockname()[1]
        self._thread = threading.Thread(target=self._receive)
        self._thread.start()

    def _receive(self):
        while report := self._socket.recv(100):
            run, count = report.decode().split()
            self.counts = {**self.counts, run: int(count)}
            if run != list(self.counts)[-1]:
                self.overlaps.append(run)

    def close(self):
        self._socket.sendto(b"", (HOST, self.port))
        self._thread.join()
        self._socket.close()


class Service:
    """The group FILES, as the test observes it."""

    def __init__(self, pair, acknowledgements):
        self.pair = pair
        self.acknowledgements = acknowledgements

    def wait_writing(self):
        """Wait for more synced records, check that no earlier one is missing, and return the machine that writes."""
        before = sum(self.acknowledgements.counts.values())
        wait_for(lambda: sum(self.acknowledgements.counts.values()) > before + 10, "writes go on")
        counts = self.acknowledgements.counts
        owner = self.pair[list(counts)[-1].partition("-")[0]]
        found = dict(line.split() for line in owner.check(f"{WRITER} count {MOUNT_POINT}").splitlines())
        assert {run: (count, found.get(run)) for run, count in counts.items() if int(found.get(run, 0)) < count} == {}
        assert self.acknowledgements.overlaps == []
        return owner

    def wait_redundant(self):
        """Wait until either node may fail, and return the owner."""
        first = self.pair.machines[0]

        def in_sync():
            disk = query(first, "res 'FILES Disk'")
            return disk and disk[0]["state"] == "Online" and len(disk[0]["in_step"]) == 2

        wait_for(in_sync, "both nodes are in sync")
        for machine in self.pair.machines:
            wait_witness_open(machine)
        return self.wait_writing()

    def assert_waits(self, stale):
        """Wait until a node without all writes has quorum and has seen the owner go down. Even on request, it must
        not mount the disk.
        """
        wait_alone(stale)
        assert stale.run("cluster group FILES /online /wait:10").returncode != 0
        assert stale.run(f"mountpoint {MOUNT_POINT}").returncode != 0


def wait_alone(machine):
    def is_alone():
        return sorted(node["state"] for node in query(machine, "node") or ()) == ["Down", "Up"]

    wait_for(is_alone, f"{machine.name} is the only member")


def boot(*machines):
    for machine in machines:
        machine.power_on()
    for machine in machines:
        machine.boot()


def owner_loses_power(service, owner, standby):
    owner.crash()
    assert service.wait_writing() is standby
    boot(owner)


def standby_loses_power(service, owner, standby):
    standby.crash()
    assert service.wait_writing() is owner
    boot(standby)


def link_is_cut_and_owner_writes_alone_and_loses_power(service, owner, standby):
    service.pair.cut("replication")
    assert service.wait_writing() is owner
    owner.crash()
    service.pair.heal("replication")
    service.assert_waits(standby)
    boot(owner)


def link_is_cut_and_owner_loses_power_at_once(service, owner, standby):
    service.pair.cut("replication")
    owner.crash()
    assert service.wait_writing() is standby
    service.pair.heal("replication")
    boot(owner)


def both_lose_power(service, owner, standby):
    owner.crash()
    standby.crash()
    boot(owner, standby)


def both_lose_power_and_standby_returns_first(service, owner, standby):
    owner.crash()
    standby.crash()
    boot(standby)
    assert service.wait_writing() is standby
    boot(owner)


def both_lose_power_in_turn_and_stale_node_returns_first(service, owner, standby):
    standby.crash()
    service.wait_writing()
    owner.crash()
    boot(standby)
    wait_for(lambda: query(standby, "node"), f"the service of {standby.name} responds")
    boot(owner)


def both_links_are_cut(service, owner, standby):
    service.pair.cut("replication")
    service.pair.cut("cluster")
    wait_alone(owner)
    assert service.wait_writing() is owner
    service.pair.heal("cluster")
    service.pair.heal("replication")


KINDS = (
    owner_loses_power,
    standby_loses_power,
    link_is_cut_and_owner_writes_alone_and_loses_power,
    link_is_cut_and_owner_loses_power_at_once,
    both_lose_power,
    both_lose_power_and_standby_returns_first,
    both_lose_power_in_turn_and_stale_node_returns_first,
    both_links_are_cut,
)


@pytest.fixture
def service(pair):
    with closing(Acknowledgements()) as acknowledgements:
        for words in (
            "group FILES /create /template:virtual-server address=10.77.0.50/24 mirror=/dev/vdb "
            "mirror_network=10.78.0.0/24",
            "res Writer /create /group:FILES '/type:Generic Application'",
            f"res Writer /priv 'CommandLine={WRITER} write {MOUNT_POINT} {HOST} {acknowledgements.port}'",
            "res Writer '/adddep:FILES Disk'",
            "group FILES /online /wait:300",
        ):
            pair.machines[0].check(f"cluster {words}")
        yield Service(pair, acknowledgements)


def draw_failures(deadline_s):
    draw = random.Random(SEED)
    yield from draw.sample(KINDS, len(KINDS))
    while time.monotonic() < deadline_s:
        yield draw.choice(KINDS)


@pytest.mark.timeout(600 + 300 * len(KINDS) + BUDGET_S)
def test_no_synced_write_is_lost(service):
    failures = draw_failures(time.monotonic() + BUDGET_S)
    owner = service.wait_redundant()
    for number, failure in enumerate(failures, 1):
        started_s = time.monotonic()
        failure(service, owner, service.pair.other(owner))
        owner = service.wait_redundant()
        synced = sum(service.acknowledgements.counts.values())
        print(f"{number}: {failure.__name__}, {time.monotonic() - started_s:.0f} s; {synced} synced writes are intact")
