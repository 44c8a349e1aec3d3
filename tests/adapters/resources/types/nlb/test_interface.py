"""Interface setup of an NLB host on a real kernel: expiring addresses, MAC filter, multicast groups and ARP replies."""

from __future__ import annotations

import contextlib
import os
import select
import shutil
import socket
import threading
from collections.abc import Iterator
from ipaddress import IPv4Address, IPv6Address
from pathlib import Path

import pytest

from clussvc.model.errors import ClusterError
from clussvc.nlb.config.parameters import ClusterParameters, InterfaceAddress
from clussvc.nlb.mac import mac_text
from clussvc.resources.types.nlb.nic import interface, sysctl
from clussvc.resources.types.nlb.nic.arp_responder import ArpResponder
from tests.adapters.resources.types.nlb.cable import HERE_MAC, Cable
from tests.waiting import wait_until

pytestmark = [
    pytest.mark.namespaces,
    pytest.mark.skipif(
        os.geteuid() != 0 or shutil.which("ip") is None, reason="network namespaces need root and the ip command"
    ),
]

VIP, VIP6 = IPv4Address("192.0.2.10"), IPv6Address("2001:db8::10")
MAC = bytes.fromhex("02bfc000020a")
GROUP = IPv4Address("239.255.2.10")


@pytest.fixture
def cable() -> Iterator[Cable]:
    with Cable() as made:
        yield made


def test_virtual_addresses_expire_unless_renewed(cable: Cable) -> None:
    """They are on the loopback interface. Renewing and removing them can be repeated."""
    vips = (VIP, VIP6)
    cable.here.call(interface.renew_addresses, vips)
    cable.here.call(interface.renew_addresses, vips)

    shown = cable.ip("address", "show", "dev", "lo")
    assert f"inet {VIP}/32" in shown
    assert f"inet6 {VIP6}/128" in shown
    cable.here.call(interface.remove_addresses, (VIP,))
    cable.here.call(interface.remove_addresses, (VIP,))
    assert str(VIP) not in cable.ip("address", "show", "dev", "lo")
    wait_until(lambda: str(VIP6) not in cable.ip("address", "show", "dev", "lo"), "nobody holds it, and it stays")


def test_interface_is_found_by_name_or_address(cable: Cable) -> None:
    """A missing, unsuitable or down interface is refused with its error code."""
    assert "eth0" == cable.here.call(interface.find_link, "", VIP).name
    assert HERE_MAC == cable.here.call(interface.find_link, "eth0", VIP6).hardware.hex(":")
    for name, address, code in (("eth9", VIP, "no-interface"), ("", IPv4Address("203.0.113.1"), "no-interface"),
                                ("lo", VIP, "link-unfit")):  # fmt: skip
        with pytest.raises(ClusterError) as problem:
            cable.here.call(interface.find_link, name, address)
        assert code == problem.value.code
    cable.ip("link", "set", "eth0", "down")
    with pytest.raises(ClusterError) as problem:
        cable.here.call(interface.find_link, "eth0", VIP)
    assert "link-down" == problem.value.code


def test_memberships_live_as_long_as_their_sockets(cable: Cable) -> None:
    link = cable.here.call(interface.find_link, "eth0", VIP)
    memberships = contextlib.ExitStack()
    joined = interface.memberships(link, bytes.fromhex("01005e7f020b"), (VIP6,), GROUP)
    cable.here.call(memberships.enter_context, joined)

    listed = cable.ip("maddress", "show", "dev", "eth0")
    assert "01:00:5e:7f:02:0b" in listed
    assert "33:33:ff:00:00:10" in listed
    assert str(GROUP) in listed
    memberships.close()
    wait_until(lambda: "01:00:5e:7f:02:0b" not in cable.ip("maddress", "show", "dev", "eth0"), "it has not left")
    assert str(GROUP) not in cable.ip("maddress", "show", "dev", "eth0")


def test_the_responder_of_an_ipv4_cluster_sees_only_arp(cable: Cable) -> None:
    """A socket for all protocols would slow down every frame of the interface."""
    link = cable.here.call(interface.find_link, "eth0", VIP)
    responder = cable.here.call(ArpResponder, link, (VIP,), MAC)
    try:
        _, *sockets = cable.here.call(Path("/proc/thread-self/net/packet").read_text).splitlines()
    finally:
        responder.close()

    assert ["0806"] == [line.split()[3] for line in sockets]


def test_neighbours_learn_the_cluster_mac(cable: Cable, tmp_path: Path) -> None:
    """The responder answers ARP and neighbour discovery, while the kernel does not answer for the virtual addresses."""
    link = cable.here.call(interface.find_link, "eth0", VIP)
    cluster = ClusterParameters(address=InterfaceAddress(address=VIP, prefix=24))
    cable.here.call(sysctl.acquire_settings, tmp_path, "farm", sysctl.settings_for(link, (), cluster))
    cable.here.call(interface.renew_addresses, (VIP, VIP6))
    answerer = cable.here.call(ArpResponder, link, (VIP, VIP6), MAC)
    stop = threading.Event()

    def serve() -> None:
        while not stop.is_set():
            if select.select([answerer], [], [], 0.05)[0]:
                answerer.serve()

    thread = threading.Thread(target=serve)
    thread.start()
    try:
        # The kernel still answers for other addresses.
        own = IPv4Address("192.0.2.1")
        for asked, hardware in ((VIP, mac_text(MAC, ":")), (VIP6, mac_text(MAC, ":")), (own, HERE_MAC)):
            family = socket.AF_INET if asked.version == 4 else socket.AF_INET6
            asking = cable.there.call(socket.socket, family, socket.SOCK_DGRAM)
            asking.sendto(b"x", (str(asked), 9))
            wait_until(
                lambda asked=asked, hardware=hardware: (
                    hardware  # type: ignore[misc]
                    in cable.ip("neigh", "show", str(asked), on=cable.there)
                ),
                f"the neighbour has not learnt {asked}: {cable.ip('neigh', 'show', on=cable.there)}",
            )
            asking.close()
        assert answerer.answered >= 2
    finally:
        stop.set()
        thread.join()
        answerer.close()
