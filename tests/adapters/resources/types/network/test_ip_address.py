"""IP Address on real interfaces: a monitor in one network namespace, a neighbour in another, a cable between them."""

from __future__ import annotations

import contextlib
import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from clussvc.model.monitor_messages import (
    DeadmanFired,
    EventReported,
    MonitorDied,
    NetworkHealed,
    ResourceLogged,
    ResourceReported,
    TakeOffline,
)
from clussvc.model.states import ResourceState
from clussvc.system.net.conflicts import ANNOUNCEMENT_DELAYS_S
from tests.adapters.resources.conftest import COMMAND, Driver, spec, wait_until

pytestmark = [
    pytest.mark.namespaces,
    pytest.mark.skipif(
        os.geteuid() != 0 or shutil.which("ip") is None, reason="network namespaces need root and the ip command"
    ),
]

VIP = "10.77.0.100"
WHO_ANSWERS = f"""
import ipaddress
from clussvc.system.net import arp, rtnetlink
link = next(link for link in rtnetlink.links() if link.name == "eth0")
with arp.ArpListener(link.name, link.hardware, ipaddress.IPv4Address("{VIP}")) as listener:
    for _ in range(3):
        listener.probe()
        while other := listener.wait(0.1):
            print(other.hex(":"))
"""


def ip(*words: str) -> str:
    """Run ip(8)."""
    return subprocess.run(["ip", *words], check=True, capture_output=True, text=True, timeout=20).stdout


@dataclass
class Cable:
    """Two namespaces: ``here`` has 10.77.0.1 and the monitor, ``there`` has 10.77.0.2."""

    here: str
    there: str
    driver: Driver

    def has_address(self) -> bool:
        """Return whether the node has the virtual address."""
        return f"inet {VIP}/24" in ip("-n", self.here, "address", "show", "dev", "eth0")

    def mac(self, name: str) -> str:
        """Return the MAC address of an interface of the node."""
        return ip("-n", self.here, "-br", "link", "show", name).split()[2]

    def who_answers(self) -> set[str]:
        """Return the MAC addresses that reply to the neighbour's ARP probes for the virtual address."""
        done = subprocess.run(
            ["ip", "netns", "exec", self.there, sys.executable, "-c", WHO_ANSWERS],
            check=True,
            capture_output=True,
            text=True,
            timeout=20,
        )
        return set(done.stdout.split())


@pytest.fixture
def cable(tmp_path: Path) -> Iterator[Cable]:
    """Provide the two namespaces, with a monitor that runs and holds a lease."""
    with cabled(tmp_path, ("10.77.0.1/24",)) as cable:
        yield cable


@contextlib.contextmanager
def cabled(
    folder: Path, addresses: tuple[str, ...], command: tuple[str, ...] = COMMAND, **options: int
) -> Iterator[Cable]:
    """Provide a node with one interface (eth0, eth1, ...) for each address, all connected to a bridge on the
    neighbour.
    """
    here, there = f"clu-a-{os.getpid()}", f"clu-b-{os.getpid()}"
    made = []
    driver = None
    try:
        for name in (here, there):
            ip("netns", "add", name)
            made.append(name)
        ip("-n", there, "link", "add", "eth0", "type", "bridge", "forward_delay", "0", "mcast_snooping", "0")
        ip("-n", there, "address", "add", "10.77.0.2/24", "dev", "eth0")
        ip("-n", there, "link", "set", "eth0", "up")
        for number, address in enumerate(addresses):
            card, port = f"eth{number}", f"port{number}"
            ip("link", "add", card, "netns", here, "type", "veth", "peer", "name", port, "netns", there)
            ip("-n", there, "link", "set", port, "master", "eth0", "up")
            ip("-n", here, "address", "add", address, "dev", card)
            ip("-n", here, "link", "set", card, "up")
        for number in range(len(addresses)):
            card = f"eth{number}"
            wait_until(lambda card=card: "state UP" in ip("-n", here, "link", "show", card), f"{card} is up")
        driver = Driver(folder / "run", command=("nsenter", f"--net=/run/netns/{here}", *command), **options)
        driver.start()
        yield Cable(here=here, there=there, driver=driver)
        driver.finish()
        driver = None
    finally:
        if driver is not None:
            driver.host.stop(15_000)
        for name in made:
            ip("netns", "delete", name)


ADDRESS = spec("vip", "IP Address", Address=VIP, SubnetMask="255.255.255.0", looks_alive_interval_ms=0)


def test_address_is_added_announced_and_removed(cable: Cable) -> None:
    """Online adds the address to the right interface and updates the neighbour's ARP table. Offline removes it."""
    ip("-n", cable.there, "neigh", "replace", VIP, "lladdr", "02:00:00:00:00:99", "dev", "eth0", "nud", "stale")
    hardware = ip("-n", cable.here, "-br", "link", "show", "eth0").split()[2]

    report = cable.driver.online(ADDRESS)

    assert ResourceState.ONLINE is report.state, report
    assert cable.has_address()
    assert "secondary" in ip("-n", cable.here, "address", "show", "to", VIP)
    wait_until(lambda: hardware in ip("-n", cable.there, "neigh", "show", VIP), "the neighbour has learnt")

    cable.driver.send(TakeOffline(resource=ADDRESS.resource, epoch=1))
    assert "" == cable.driver.wait_state(ADDRESS, ResourceState.OFFLINE).detail
    assert not cable.has_address()
    assert not list((cable.driver.directory / "state").iterdir())


def test_duplicate_on_the_network_is_refused(cable: Cable) -> None:
    """Online fails with the other host's MAC address, and succeeds once that host gives up the address."""
    ip("-n", cable.there, "address", "add", f"{VIP}/24", "dev", "eth0")
    other = ip("-n", cable.there, "-br", "link", "show", "eth0").split()[2]

    failed = cable.driver.online(ADDRESS)

    assert ResourceState.FAILED is failed.state
    assert f"used by another host on eth0 (hardware address {other})" in failed.detail
    assert not cable.has_address()
    ip("-n", cable.there, "address", "delete", f"{VIP}/24", "dev", "eth0")
    assert ResourceState.ONLINE is cable.driver.online(ADDRESS).state


def test_a_host_that_claims_the_address_later_is_noticed(cable: Cable) -> None:
    """The probe is repeated during the announcements. The first conflict is defended, and the second is a failure."""
    assert ResourceState.ONLINE is cable.driver.online(ADDRESS).state
    ip("-n", cable.there, "address", "add", f"{VIP}/24", "dev", "eth0")
    other = ip("-n", cable.there, "-br", "link", "show", "eth0").split()[2]

    failed = cable.driver.wait_state(ADDRESS, ResourceState.FAILED)

    assert f"used by another host on eth0 (hardware address {other})" in failed.detail


def test_address_of_this_host_is_refused(cable: Cable) -> None:
    """An address that the administrator configured is never adopted or removed.

    The remedy differs for the node's own address, without which the node would be unreachable.
    """
    ip("-n", cable.here, "address", "add", f"{VIP}/24", "dev", "eth0")
    own = spec("own", "IP Address", Address="10.77.0.1", SubnetMask="255.255.255.0", looks_alive_interval_ms=0)

    added = cable.driver.online(ADDRESS).detail
    machines = cable.driver.online(own).detail

    assert (
        f"configured on eth0 of this node, not by this resource: remove it there ('ip address delete {VIP}/24" in added
    )
    assert "configured on eth0 of this node" in machines
    assert machines.endswith("give the resource another address")
    assert cable.has_address()


@pytest.mark.parametrize("mask", ["255.0.0.0", "25"])
def test_the_mask_is_that_of_the_subnet(cable: Cable, mask: str) -> None:
    """Another mask would change how the node reaches hosts on the segment and behind its routers."""
    routes = ip("-n", cable.here, "route", "show")
    typed = spec("vip", "IP Address", Address=VIP, SubnetMask=mask, looks_alive_interval_ms=0)

    assert ResourceState.ONLINE is cable.driver.online(typed).state

    assert cable.has_address()
    assert routes == ip("-n", cable.here, "route", "show")


COUNT_ANNOUNCEMENTS = f"""
import socket
wire = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(0x0806))
wire.bind(("eth0", 0x0806))
vip = socket.inet_aton("{VIP}")
print("listening", flush=True)
while True:
    frame = wire.recv(2048)
    if frame[28:32] == vip and frame[38:42] == vip:
        print("announced", flush=True)
"""


def test_an_address_is_announced_again_when_the_network_has_healed(cable: Cable) -> None:
    """The full series of announcements is repeated once. A second NetworkHealed during the series changes nothing."""
    series = 2 * len(ANNOUNCEMENT_DELAYS_S)
    command = ["ip", "netns", "exec", cable.there, sys.executable, "-c", COUNT_ANNOUNCEMENTS]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as neighbour:
        try:
            assert neighbour.stdout is not None
            assert neighbour.stdout.readline() == "listening\n"
            assert ResourceState.ONLINE is cable.driver.online(ADDRESS).state
            assert [neighbour.stdout.readline() for _ in range(series)] == ["announced\n"] * series
            cable.driver.send(NetworkHealed())
            cable.driver.send(NetworkHealed())
            assert [neighbour.stdout.readline() for _ in range(series)] == ["announced\n"] * series
            cable.driver.send(TakeOffline(resource=ADDRESS.resource, epoch=1))
            cable.driver.wait_state(ADDRESS, ResourceState.OFFLINE)
        finally:
            neighbour.kill()
        assert neighbour.stdout.read() == ""


@pytest.mark.parametrize("second", ["10.77.0.3/24", "10.78.0.1/24"], ids=["one-subnet", "two-subnets"])
def test_several_interfaces_on_one_segment(tmp_path: Path, second: str) -> None:
    """The node's second interface would also reply to ARP. That is no conflict, and only the right interface
    replies.
    """
    with cabled(tmp_path, ("10.77.0.1/24", second)) as cable:
        assert ResourceState.ONLINE is cable.driver.online(ADDRESS).state

        wait_until(lambda: cable.who_answers() == {cable.mac("eth0")}, "only the card with the address answers")
        # It may have been logged before the address was reported online.
        early = [
            each for each in cable.driver.reports if isinstance(each, ResourceLogged) and "arp_ignore" in each.text
        ]
        said = early[0] if early else cable.driver.wait(ResourceLogged, lambda report: "arp_ignore" in report.text)
        assert f"eth1, which is on the same segment as eth0, answered for {VIP} too" in said.text


def test_the_other_interface_on_the_segment_takes_over(tmp_path: Path) -> None:
    """After the first link fails, the address comes online on the second, and stays there when the first recovers."""
    with cabled(tmp_path, ("10.77.0.1/24", "10.77.0.3/24")) as cable:
        assert ResourceState.ONLINE is cable.driver.online(ADDRESS).state
        ip("-n", cable.there, "link", "set", "port0", "down")
        cable.driver.wait_state(ADDRESS, ResourceState.FAILED)

        assert ResourceState.ONLINE is cable.driver.online(ADDRESS).state
        assert {cable.mac("eth1")} == cable.who_answers()

        ip("-n", cable.there, "link", "set", "port0", "up")
        cable.driver.wait(ResourceLogged, lambda report: "eth0, which is on the same segment" in report.text)
        assert {cable.mac("eth1")} == cable.who_answers()


def test_link_down_is_a_failure_at_once(cable: Cable) -> None:
    """A lost carrier fails the address without any poll."""
    assert ResourceState.ONLINE is cable.driver.online(ADDRESS).state
    ip("-n", cable.there, "link", "set", "port0", "down")
    assert "down or has lost its carrier" in cable.driver.wait_state(ADDRESS, ResourceState.FAILED).detail


def wait_restored(cable: Cable) -> None:
    """Wait for the event about a restored address, and check that the resource has not failed."""
    assert "has been added again" in cable.driver.wait(EventReported).text
    reports = [each for each in cable.driver.reports if isinstance(each, ResourceReported)]
    assert ResourceState.FAILED not in [each.state for each in reports]


def test_a_removed_address_is_added_again(cable: Cable) -> None:
    """It is also restored after a flush of the interface, as a secondary to the node's own address."""
    assert ResourceState.ONLINE is cable.driver.online(ADDRESS).state
    ip("-n", cable.here, "address", "delete", f"{VIP}/24", "dev", "eth0")
    wait_restored(cable)
    assert {cable.mac("eth0")} == cable.who_answers()

    ip("-n", cable.here, "address", "flush", "dev", "eth0")
    assert not ip("-n", cable.here, "address", "show", "to", VIP)
    ip("-n", cable.here, "address", "add", "10.77.0.1/24", "dev", "eth0")
    wait_restored(cable)
    assert "secondary" in ip("-n", cable.here, "address", "show", "to", VIP)

    cable.driver.expire_lease()
    assert () == cable.driver.wait(DeadmanFired).left
    assert not cable.has_address()


def test_a_removed_address_that_another_host_has_taken_is_a_failure(cable: Cable) -> None:
    assert ResourceState.ONLINE is cable.driver.online(ADDRESS).state
    ip("-n", cable.there, "address", "add", f"{VIP}/24", "dev", "eth0")
    ip("-n", cable.here, "address", "delete", f"{VIP}/24", "dev", "eth0")
    assert "used by another host" in cable.driver.wait_state(ADDRESS, ResourceState.FAILED).detail
    assert not cable.has_address()


def test_an_address_that_is_removed_repeatedly_is_a_failure(cable: Cable) -> None:
    """A removal that coincides with an extension of the lifetime is undone without being counted, so more than 21 may
    be needed.
    """
    assert ResourceState.ONLINE is cable.driver.online(ADDRESS).state
    removals = []

    def failures() -> list[ResourceReported]:
        reports = cable.driver.received(ResourceReported)
        return [each for each in reports if each.state is ResourceState.FAILED]

    def remove_once_more() -> list[ResourceReported]:
        if cable.has_address():
            removals.append(ip("-n", cable.here, "address", "delete", f"{VIP}/24", "dev", "eth0"))
        return failures()

    wait_until(remove_once_more, "the resource fails")
    assert "more than 20 times in 60 s" in failures()[0].detail
    assert len(removals) > 20


def test_a_prefix_that_covers_another_node_is_refused(cable: Cable) -> None:
    """The node reaches that subnet through a router, and an on-link route would cut it off. A wider prefix is harmless
    for nodes in the node's own subnet."""
    routes = ip("-n", cable.here, "route", "show")
    peers = (("NODE2", "10.77.0.2"), ("NODE3", "10.77.1.11"))
    foreign = spec("far", "IP Address", Address="10.77.1.201", SubnetMask="24", Network="eth0")
    wide = spec("wide", "IP Address", Address="10.77.1.201", SubnetMask="16", Network="eth0")

    failed = cable.driver.online(replace(foreign, peer_addresses=peers))

    assert "would cut the node off from NODE3 at 10.77.1.11" in failed.detail
    assert routes == ip("-n", cable.here, "route", "show")
    assert ResourceState.ONLINE is cable.driver.online(replace(wide, peer_addresses=peers[:1])).state


def test_wrong_interface_is_named(cable: Cable) -> None:
    """The error lists the existing interfaces."""
    wrong = spec("vip", "IP Address", Address=VIP, SubnetMask="24", Network="eth7")
    assert "no network interface 'eth7'; it has: lo, eth0" in cable.driver.online(wrong).detail


def test_deadman_removes_the_address(cable: Cable) -> None:
    """When the lease expires, the address is gone before the deadman reports."""
    assert ResourceState.ONLINE is cable.driver.online(ADDRESS).state
    cable.driver.expire_lease()
    assert () == cable.driver.wait(DeadmanFired).left
    assert not cable.has_address()


def test_the_next_monitor_removes_the_address_of_a_killed_one(cable: Cable) -> None:
    assert ResourceState.ONLINE is cable.driver.online(ADDRESS).state
    pid = cable.driver.host.pid
    assert pid is not None
    os.kill(pid, signal.SIGKILL)
    cable.driver.wait(MonitorDied)
    assert cable.has_address()

    cable.driver.start()

    assert not cable.has_address()
    assert ResourceState.ONLINE is cable.driver.online(ADDRESS, epoch=2).state
