"""Replies that are no address conflict: those of a switch with neighbour suppression, and of a waking former owner."""

from __future__ import annotations

import os
import sys
from pathlib import Path

import pytest

from clussvc.model.monitor_messages import EventReported, ResourceReported
from clussvc.model.states import ResourceState
from tests.adapters.resources.conftest import spec, wait_until
from tests.adapters.resources.types.network import test_ip_address
from tests.adapters.resources.types.network.test_ip_address import cabled, ip

pytestmark = [pytest.mark.suite("adapters"), *test_ip_address.pytestmark]

FORMER = "02:00:00:00:00:99"
ADDRESSES = {
    "10.77.0.100": (spec("vip", "IP Address", Address="10.77.0.100", SubnetMask="24"), ("10.77.0.100/24",)),
    "fd77::100": (spec("vip", "IPv6 Address", Address="fd77::100", PrefixLength=64), ("fd77::100/64", "nodad")),
}
PROBE = """
import ipaddress, sys
from clussvc.system.net import arp, ndp, rtnetlink
link, address = next(link for link in rtnetlink.links() if link.name == "eth0"), ipaddress.ip_address(sys.argv[1])
listener = arp.ArpListener("eth0", link.hardware, address) if address.version == 4 else ndp.NdpListener(link, address)
listener.probe()
print(listener.wait(1).hex(":"))
"""


@pytest.fixture(params=ADDRESSES)
def address(request):
    return request.param


@pytest.fixture
def cable(tmp_path):
    with cabled(tmp_path, ("10.77.0.1/24",)) as cable:
        ip("-n", cable.here, "address", "add", "fd77::1/64", "dev", "eth0", "nodad")
        ip("-n", cable.there, "address", "add", "fd77::2/64", "dev", "eth0", "nodad")
        yield cable


@pytest.fixture
def former(cable):
    """The namespace of the former owner, on another port of the bridge."""
    name = f"clu-c-{os.getpid()}"
    ip("netns", "add", name)
    try:
        ip("-n", name, "link", "add", "eth0", "address", FORMER, "type", "veth", "peer", "far", "netns", cable.there)
        ip("-n", cable.there, "link", "set", "far", "master", "eth0", "up")
        ip("-n", name, "link", "set", "eth0", "up")
        wait_until(lambda: "state forwarding" in ip("-n", cable.there, "-d", "link", "show", "far"), "the port is up")
        yield name
    finally:
        ip("netns", "delete", name)


@pytest.fixture
def suppressing(cable, former, address):
    """Make the bridge answer for the former owner, from an entry that no announcement corrects."""
    ip("-n", cable.there, "link", "set", "far", "type", "bridge_slave", "neigh_suppress", "on")
    ip("netns", "exec", cable.there, "bridge", "fdb", "replace", FORMER, "dev", "far", "master", "static")
    ip("-n", cable.there, "neigh", "replace", address, "lladdr", FORMER, "dev", "eth0", "nud", "permanent")
    if FORMER not in ip("netns", "exec", cable.here, sys.executable, "-c", PROBE, address):
        pytest.skip("the bridge of this kernel does not answer probes")


def assert_stays_online(cable):
    def listens():
        sockets = Path(f"/proc/{cable.driver.host.pid}/net")
        return any(len((sockets / kind).read_text().splitlines()) > 1 for kind in ("packet", "raw6"))

    wait_until(listens, "the node defends the address")
    wait_until(lambda: not listens(), "the defence is over")
    assert ResourceState.ONLINE is cable.driver.received(ResourceReported)[-1].state
    assert [] == cable.driver.received(EventReported)


def test_the_replies_of_a_switch_are_no_conflict(cable, suppressing, address):
    assert "" == cable.driver.online(ADDRESSES[address][0]).detail
    assert_stays_online(cable)


@pytest.mark.parametrize("later", [False, True])
def test_a_duplicate_behind_such_a_switch_is_found(cable, former, suppressing, address, later):
    resource, arguments = ADDRESSES[address]
    if later:
        assert ResourceState.ONLINE is cable.driver.online(resource).state
    ip("-n", former, "address", "add", *arguments, "dev", "eth0")

    report = cable.driver.wait_state(resource, ResourceState.FAILED) if later else cable.driver.online(resource)

    assert f"used by another host on eth0 (hardware address {FORMER})" in report.detail


def test_the_successor_outlasts_a_waking_owner_and_wins_its_clients_back(cable, former, address):
    """Nothing removes the former owner's address, so it answers for its whole lifetime."""
    resource, arguments = ADDRESSES[address]
    assert ResourceState.ONLINE is cable.driver.online(resource).state

    ip("-n", former, "address", "add", *arguments, "dev", "eth0", "valid_lft", "3", "preferred_lft", "0")
    wait_until(lambda: address not in ip("-n", former, "address"), "the address has expired")
    ip("-n", cable.there, "neigh", "replace", address, "lladdr", FORMER, "dev", "eth0", "nud", "reachable")

    assert_stays_online(cable)
    assert cable.mac("eth0") in ip("-n", cable.there, "neigh", "show", address)
