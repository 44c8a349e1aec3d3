"""IPv6 Address on real interfaces. The logic that it shares with IP Address is tested with that type."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from clussvc.model.monitor_messages import DeadmanFired, MonitorDied, TakeOffline
from clussvc.model.states import ResourceState
from tests.adapters.resources.conftest import spec, wait_until
from tests.adapters.resources.types.network.test_ip_address import (  # noqa: F401 (marks this module, too)
    Cable,
    cabled,
    ip,
    pytestmark,
    wait_restored,
)

VIP = "fd77::100"
ADDRESS = spec("vip", "IPv6 Address", Address=VIP, PrefixLength=64, looks_alive_interval_ms=0)
ASK = f"""
import socket, sys
wire = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
wire.settimeout(10)
wire.connect(("{VIP}", 9))
for _ in sys.stdin:
    wire.send(b"?")
    print(wire.recv(9).decode(), flush=True)
"""
ANSWER = f"""
import socket
wire = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
wire.bind(("{VIP}", 9))
print("bound", flush=True)
while True:
    wire.sendto(b"!", wire.recvfrom(9)[1])
"""


def state(cable: Cable) -> str:
    """Return the kernel's description of the virtual address."""
    return ip("-n", cable.here, "-6", "address", "show", "dev", "eth0", "to", VIP)


@pytest.fixture
def cable(tmp_path: Path) -> Iterator[Cable]:
    """Provide the two namespaces, each with an IPv6 address as well."""
    with cabled(tmp_path, ("10.77.0.1/24",)) as cable:
        ip("-n", cable.here, "address", "add", "fd77::1/64", "dev", "eth0", "nodad")
        ip("-n", cable.there, "address", "add", "fd77::2/64", "dev", "eth0", "nodad")
        yield cable


def test_address_is_added_announced_and_removed(cable: Cable) -> None:
    """The address is usable at once, and a neighbour's stale entry is updated.

    Routes are unchanged, and the node does not use the address as the source of its own connections.
    """
    routes = ip("-n", cable.here, "-6", "route", "show")
    ip("-n", cable.there, "neigh", "replace", VIP, "lladdr", "02:00:00:00:00:99", "dev", "eth0", "nud", "reachable")

    assert ResourceState.ONLINE is cable.driver.online(ADDRESS).state

    assert "tentative" not in state(cable)
    assert cable.mac("eth0") in ip("-n", cable.there, "neigh", "show", VIP)
    assert "src fd77::1 " in ip("-n", cable.here, "route", "get", "fd77::2")
    assert routes == ip("-n", cable.here, "-6", "route", "show")
    server = subprocess.Popen(
        ["ip", "netns", "exec", cable.here, sys.executable, "-c", ANSWER], stdout=subprocess.PIPE, text=True
    )
    with server:
        try:
            assert server.stdout is not None and server.stdout.readline() == "bound\n"
            command = ["ip", "netns", "exec", cable.there, sys.executable, "-c", ASK]
            asked = subprocess.run(command, input="1\n", capture_output=True, text=True, timeout=20)
            assert asked.stdout == "!\n", asked.stderr
        finally:
            server.kill()
    # Longer than the address's lifetime in the kernel.
    end_s = time.monotonic() + 4
    wait_until(lambda: not state(cable) or time.monotonic() > end_s, "the address lives on")
    assert VIP in state(cable)

    cable.driver.send(TakeOffline(resource=ADDRESS.resource, epoch=1))
    assert "" == cable.driver.wait_state(ADDRESS, ResourceState.OFFLINE).detail
    assert not state(cable)
    assert routes == ip("-n", cable.here, "-6", "route", "show")


def test_duplicate_on_the_network_is_refused(cable: Cable) -> None:
    """Online fails with the other host's MAC address, and succeeds once that host gives up the address."""
    ip("-n", cable.there, "address", "add", f"{VIP}/64", "dev", "eth0", "nodad")
    other = ip("-n", cable.there, "-br", "link", "show", "eth0").split()[2]

    failed = cable.driver.online(ADDRESS)

    assert ResourceState.FAILED is failed.state
    assert f"{VIP} is used by another host on eth0 (hardware address {other})" in failed.detail
    assert not state(cable)
    ip("-n", cable.there, "address", "delete", f"{VIP}/64", "dev", "eth0")
    assert ResourceState.ONLINE is cable.driver.online(ADDRESS).state


@pytest.mark.suite("adapters")
def test_a_host_that_claims_the_address_later_is_noticed(cable: Cable) -> None:
    """The conflict is detected by the probes during the announcements."""
    assert ResourceState.ONLINE is cable.driver.online(ADDRESS).state
    ip("-n", cable.there, "address", "add", f"{VIP}/64", "dev", "eth0", "nodad")

    assert "another host" in cable.driver.wait_state(ADDRESS, ResourceState.FAILED).detail


def test_a_removed_address_is_added_again_and_usable_at_once(cable: Cable) -> None:
    assert ResourceState.ONLINE is cable.driver.online(ADDRESS).state
    ip("-n", cable.here, "address", "delete", f"{VIP}/64", "dev", "eth0")

    wait_restored(cable)
    assert VIP in state(cable) and "tentative" not in state(cable)


def test_the_duplicate_check_can_be_disabled(cable: Cable) -> None:
    ip("-n", cable.there, "address", "add", f"{VIP}/64", "dev", "eth0", "nodad")
    unasked = spec("vip", "IPv6 Address", Address=VIP, DuplicateCheck=0, PrefixLength=64, looks_alive_interval_ms=0)

    assert ResourceState.ONLINE is cable.driver.online(unasked).state
    assert "tentative" not in state(cable)


def test_an_address_in_an_unknown_subnet_needs_a_named_interface(cable: Cable) -> None:
    """The configured prefix is used, and the subnet gets a route on that interface."""
    far = spec("far", "IPv6 Address", Address="fd99::100", PrefixLength=48, looks_alive_interval_ms=0)
    named = spec(
        "named", "IPv6 Address", Address="fd99::100", PrefixLength=48, Network="eth0", looks_alive_interval_ms=0
    )

    assert "no network interface has an address in the subnet" in cable.driver.online(far).detail
    covering = replace(named, peer_addresses=(("NODE2", "fd99::2"),))
    assert "would cut the node off from NODE2" in cable.driver.online(covering).detail
    assert ResourceState.ONLINE is cable.driver.online(named).state
    assert "fd99::/48 dev eth0" in ip("-n", cable.here, "-6", "route", "show")


def test_the_address_is_removed_after_a_killed_monitor_or_an_expired_lease(cable: Cable) -> None:
    assert ResourceState.ONLINE is cable.driver.online(ADDRESS).state
    pid = cable.driver.host.pid
    assert pid is not None
    os.kill(pid, signal.SIGKILL)
    cable.driver.wait(MonitorDied)
    cable.driver.start()
    assert not state(cable)

    assert ResourceState.ONLINE is cable.driver.online(ADDRESS, epoch=2).state
    cable.driver.expire_lease()
    assert () == cable.driver.wait(DeadmanFired).left
    assert not state(cable)
