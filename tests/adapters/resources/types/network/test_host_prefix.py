"""Host prefixes (/32 and /128): the choice of the interface, what the neighbour sees, and suspension."""

from __future__ import annotations

import contextlib
import select
import socket
from collections.abc import Iterator
from ipaddress import ip_address
from pathlib import Path

import pytest

from clussvc.model.monitor_messages import ResourceSpec, TakeOffline
from clussvc.model.states import ResourceState
from tests.adapters.resources.conftest import spec
from tests.adapters.resources.suspending import BUDGET_MS, needs_freezer, suspendable
from tests.adapters.resources.types.network import test_ip_address
from tests.adapters.resources.types.network.test_address_suspension import socket_in
from tests.adapters.resources.types.network.test_ip_address import Cable, cabled, ip

pytestmark = test_ip_address.pytestmark

FOUR, SIX = "192.0.2.50", "2001:db8::50"


def host_prefix(address: str, **more: object) -> ResourceSpec:
    if ":" in address:
        return spec("six", "IPv6 Address", Address=address, PrefixLength=128, **more)
    return spec("four", "IP Address", Address=address, SubnetMask="255.255.255.255", **more)


@contextlib.contextmanager
def behind_router(directory: Path) -> Iterator[Cable]:
    """Provide a node whose neighbour is its default gateway, and routes the two addresses to it."""
    with cabled(directory, ("10.77.0.1/24",), hang_ms=60_000) as cable:
        ip("-n", cable.here, "link", "set", "lo", "up")
        ip("-n", cable.here, "address", "add", "fd77::1/64", "dev", "eth0", "nodad")
        ip("-n", cable.there, "address", "add", "fd77::2/64", "dev", "eth0", "nodad")
        for address, node, router in ((FOUR, "10.77.0.1", "10.77.0.2"), (SIX, "fd77::1", "fd77::2")):
            ip("-n", cable.here, "route", "add", "default", "via", router)
            ip("-n", cable.there, "route", "add", address, "via", node)
        yield cable


@pytest.fixture
def cable(tmp_path: Path) -> Iterator[Cable]:
    with behind_router(tmp_path) as cable:
        yield cable


@contextlib.contextmanager
def online(cable: Cable, resource: ResourceSpec) -> Iterator[None]:
    assert ResourceState.ONLINE is (report := cable.driver.online(resource)).state, report
    try:
        yield
    finally:
        cable.driver.send(TakeOffline(resource=resource.resource, epoch=1))
        cable.driver.wait_state(resource, ResourceState.OFFLINE)


@contextlib.contextmanager
def frames_about(cable: Cable, address: str, *, for_s: float = 0.0) -> Iterator[list[bytes]]:
    """Collect the node's frames that mention the address."""
    seen: list[bytes] = []
    mac = bytes.fromhex(cable.mac("eth0").replace(":", ""))
    with socket_in(cable.there, socket.AF_PACKET, socket.SOCK_RAW, 0) as wire:
        wire.bind(("port0", 3))
        yield seen
        while select.select([wire], [], [], for_s)[0]:
            frame = wire.recv(2048)
            if frame[6:12] == mac and ip_address(address).packed in frame:
                seen.append(frame)


def placed(cable: Cable, address: str) -> tuple[str, str]:
    _, interface, _, with_prefix, *_ = ip("-n", cable.here, "-o", "address", "show", "to", address).split()
    return interface, with_prefix.partition("/")[2]


def routes(cable: Cable) -> str:
    return ip("-n", cable.here, "-4", "route") + ip("-n", cable.here, "-6", "route")


def tcp(namespace: str, address: str) -> socket.socket:
    return socket_in(namespace, socket.AF_INET6 if ":" in address else socket.AF_INET)


@pytest.mark.parametrize(
    ("address", "network", "interface", "announced"),
    [
        *((address, "", "eth0", False) for address in (FOUR, SIX)),
        *((address, "lo", "lo", False) for address in (FOUR, SIX)),
        *((address, "eth0", "eth0", True) for address in (FOUR, SIX)),
        *((address, "", "eth0", True) for address in ("10.77.0.100", "fd77::100")),
    ],
)
def test_a_host_prefix_serves_and_changes_no_route(cable, address, network, interface, announced):
    before = routes(cable)
    with contextlib.ExitStack() as stack:
        with frames_about(cable, address) as frames:
            stack.enter_context(online(cable, host_prefix(address, Network=network)))

        assert bool(frames) == announced
        assert placed(cable, address) == (interface, str(ip_address(address).max_prefixlen))
        assert routes(cable) == before
        for peer in ("10.77.0.2", "198.51.100.1", "fd77::2", "2001:db8:1::1"):
            assert f"src {address}" not in ip("-n", cable.here, "route", "get", peer)
        with tcp(cable.here, address) as listener, tcp(cable.there, address) as client:
            listener.bind((address, 0))
            listener.listen()
            client.connect(listener.getsockname())
    assert not ip("-n", cable.here, "address", "show", "to", address)


def test_without_a_route_the_address_goes_to_the_loopback_interface(cable):
    ip("-n", cable.here, "route", "add", "unreachable", "203.0.113.0/24")

    with online(cable, host_prefix("203.0.113.9")):
        assert placed(cable, "203.0.113.9") == ("lo", "32")


@needs_freezer
def test_a_suspended_loopback_address_is_silent_on_a_node_that_forwards(tmp_path):
    both = [suspendable(host_prefix(address, Network="lo")) for address in (FOUR, SIX)]
    with behind_router(tmp_path) as cable, contextlib.ExitStack() as stack:
        forward = "echo 1 | tee /proc/sys/net/ipv4/ip_forward /proc/sys/net/ipv6/conf/all/forwarding"
        ip("netns", "exec", cable.here, "sh", "-c", forward)
        pairs = {}
        for resource, address in zip(both, (FOUR, SIX), strict=True):
            assert ResourceState.ONLINE is (report := cable.driver.online(resource)).state, report
            listener, client = (stack.enter_context(tcp(side, address)) for side in (cable.here, cable.there))
            listener.bind((address, 7))
            listener.listen()
            client.connect((address, 7))
            pairs[address] = client, stack.enter_context(listener.accept()[0])

        assert {"four", "six"} == set(cable.driver.suspend(*both, budget_ms=BUDGET_MS).suspended)
        for address, pair in pairs.items():
            with frames_about(cable, address, for_s=0.3) as frames:
                for end in pair:
                    end.sendall(b"x")
            assert frames == []

        for resource in both:
            assert ResourceState.ONLINE is (report := cable.driver.resume(resource)).state, report
        assert [end.recv(1) for pair in pairs.values() for end in pair] == [b"x"] * 4
        assert "blackhole" not in ip("-n", cable.here, "-4", "rule") + ip("-n", cable.here, "-6", "rule")
