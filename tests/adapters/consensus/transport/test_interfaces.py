"""Tests of the interface watcher and the pinger, on networks created for the test."""

from __future__ import annotations

import ctypes
import itertools
import os
import subprocess
import time
from collections.abc import Iterator

import pytest

from clussvc.consensus.transport.interfaces import InterfaceWatcher
from clussvc.core.events import InterfacesChanged
from clussvc.model.ids import NodeId
from clussvc.state.nodes.connectivity import LinkStatus
from clussvc.system.net.ping import REOPEN_S, SILENCE_S, Pinger
from tests.waiting import wait_until

pytestmark = pytest.mark.suite("services")

TIMEOUT_S = 10.0
CLONE_NEWNET = 0x40000000
NAME = "watched"
ADDRESS = "192.0.2.77"
ADDRESS6 = "2001:db8:77::7"
needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="making interfaces needs root")


def ip(*words: str) -> None:
    subprocess.run(["ip", *words], check=True, capture_output=True, timeout=TIMEOUT_S)


class Watched:
    """A watcher and the events that it has reported."""

    def __init__(self, *addresses: str) -> None:
        self.told: list[InterfacesChanged] = []
        self.ages: dict[int, list[int]] = {}
        self.watcher = InterfaceWatcher(
            addresses=addresses, ages=lambda: dict(self.ages), notify=self.told.append, lost_ms=500
        )

    def last(self) -> InterfacesChanged | None:
        return self.told[-1] if self.told else None

    def link(self) -> LinkStatus | None:
        seen = self.last()
        return seen.links.get(0) if seen else None


@pytest.fixture
def interface() -> Iterator[str]:
    """One end of a veth pair, with an address of each family. Both ends are up.

    The pair is in a new network namespace, which the test's thread enters. Its threads and programs inherit it.
    """
    libc = ctypes.CDLL(None)
    with open("/proc/thread-self/ns/net") as home:
        assert libc.unshare(CLONE_NEWNET) == 0
        try:
            ip("link", "add", NAME, "type", "veth", "peer", "name", f"{NAME}p")
            ip("address", "add", f"{ADDRESS}/25", "dev", NAME)
            ip("address", "add", f"{ADDRESS6}/71", "dev", NAME, "nodad")
            for each in ("lo", NAME, f"{NAME}p"):
                ip("link", "set", each, "up")
            yield NAME
        finally:
            assert libc.setns(home.fileno(), CLONE_NEWNET) == 0


@needs_root
@pytest.mark.parametrize(("address", "prefix"), [(ADDRESS, 25), (ADDRESS6, 71)], ids=["IPv4", "IPv6"])
def test_link_and_address_changes_are_reported(interface: str, address: str, prefix: int) -> None:
    watched = Watched(address)
    watched.watcher.start()
    try:
        wait_until(lambda: watched.link() == LinkStatus(prefix=prefix, adapter=interface), "the link works")
        ip("link", "set", f"{interface}p", "down")
        wait_until(lambda: (link := watched.link()) and "has no carrier" in link.problem, "the cable is out")
        ip("link", "set", f"{interface}p", "up")
        wait_until(lambda: (link := watched.link()) and not link.problem, "the cable is in")
        ip("address", "del", f"{address}/{prefix}", "dev", interface)
        wait_until(lambda: (link := watched.link()) and "was removed" in link.problem, "the address is gone")
        link = watched.link()
        assert link is not None
        assert link.prefix == prefix, "its subnet is still known"
        ip("address", "add", f"{address}/{prefix}", "dev", interface)
        wait_until(lambda: (link := watched.link()) and not link.problem, "the address is back")
    finally:
        watched.watcher.stop()


@needs_root
def test_an_address_that_is_removed_for_a_moment_is_not_reported(interface: str) -> None:
    """The resulting silence of the peers on that network is not reported either."""
    watched = Watched(ADDRESS, "127.0.0.1")
    watched.ages = {2: [0, -1]}
    watched.watcher.start()
    try:
        wait_until(lambda: watched.link() == LinkStatus(prefix=25, adapter=interface), "the link works")
        ip("-4", "address", "flush", "dev", interface)
        wait_until(lambda: watched.watcher.missing, "the removal is noticed")
        watched.ages = {2: [900, 0]}
        wait_until(lambda: (NodeId(2), 1) in watched.told[-1].reachable, "the new ages are reported")
        watched.ages = {2: [0, 0]}
        ip("address", "add", f"{ADDRESS}/25", "dev", interface)
        wait_until(lambda: not watched.watcher.missing, "the address is back")
    finally:
        watched.watcher.stop()
    assert all((NodeId(2), 0) in seen.reachable and not seen.links[0].problem for seen in watched.told)


@needs_root
def test_an_address_that_comes_later_is_waited_for(interface: str) -> None:
    """It is a fault until it appears. The callback runs then, and again when the address moves to another NIC."""
    came: list[int] = []
    watched = Watched(ADDRESS, "192.0.2.78")
    watched.watcher = InterfaceWatcher(
        addresses=(ADDRESS, "192.0.2.78"), ages=dict, notify=watched.told.append, lost_ms=500, on_added=came.append
    )
    watched.watcher.start()
    try:
        expected = {
            0: LinkStatus(prefix=25, adapter=interface),
            1: LinkStatus(problem="the machine does not have the address 192.0.2.78"),
        }
        wait_until(lambda: (seen := watched.last()) and seen.links == expected, "it is missing")
        assert [0] == came
        ip("address", "add", "192.0.2.78/25", "dev", interface)
        wait_until(lambda: (seen := watched.last()) and not seen.links[1].problem, "it has come")
        assert [0, 1] == came
        ip("address", "del", "192.0.2.78/25", "dev", interface)
        ip("address", "add", "192.0.2.78/25", "dev", f"{interface}p")
        wait_until(lambda: (seen := watched.last()) and seen.links[1].adapter == f"{interface}p", "it is elsewhere")
        assert [0, 1, 1] == came
    finally:
        watched.watcher.stop()


@needs_root
def test_a_link_that_is_set_down_loses_its_ipv6_addresses(interface: str) -> None:
    """The kernel does not restore them, and they are reported as removed until they are added again."""
    watched = Watched(ADDRESS6)
    watched.watcher.start()
    try:
        wait_until(lambda: watched.link() == LinkStatus(prefix=71, adapter=interface), "the link works")
        ip("link", "set", interface, "down")
        wait_until(lambda: (link := watched.link()) and link.problem, "it is off")
        ip("link", "set", interface, "up")
        wait_until(lambda: (link := watched.link()) and "was removed" in link.problem, "the address is gone")
        ip("address", "add", f"{ADDRESS6}/71", "dev", interface, "nodad")
        wait_until(lambda: (link := watched.link()) and not link.problem, "the address is back")
    finally:
        watched.watcher.stop()


@needs_root
def test_a_duplicate_address_is_a_fault(interface: str) -> None:
    """The kernel's duplicate address detection blocks such an IPv6 address."""
    ip("address", "add", "2001:db8:77::8/71", "dev", f"{interface}p", "nodad")
    ip("address", "add", "2001:db8:77::8/71", "dev", interface)
    # Both ends are on this machine, so the interface must be named.
    watched = Watched(f"2001:db8:77::8%{interface}")
    watched.watcher.start()
    try:
        expected = f"another host on the network has the address 2001:db8:77::8%{interface}"
        wait_until(lambda: (link := watched.link()) and link.problem == expected, "the other one is noticed")
    finally:
        watched.watcher.stop()


@needs_root
def test_link_local_addresses_are_distinguished_by_interface(interface: str) -> None:
    for end in (interface, f"{interface}p"):
        ip("address", "add", "fe80::77/64", "dev", end, "nodad")
    watched = Watched(f"fe80::77%{interface}", f"fe80::77%{interface}p", "fe80::77%lo")
    watched.watcher.start()
    try:
        expected = {0: LinkStatus(prefix=64, adapter=interface), 1: LinkStatus(prefix=64, adapter=f"{interface}p")}
        wait_until(lambda: (seen := watched.last()) and seen.links == expected, "each is found")
        ip("address", "del", "fe80::77/64", "dev", interface)
        wait_until(lambda: (link := watched.link()) and "was removed" in link.problem, "the address is gone")
        seen = watched.last()
        assert seen is not None and seen.links[1] == expected[1]
    finally:
        watched.watcher.stop()


def test_changes_in_peer_reachability_are_reported() -> None:
    """Loopback addresses are assumed to work."""
    watched = Watched("127.0.0.1", "127.0.0.2", "::1")
    watched.ages = {2: [10, 499, -1, -1], 3: [501, 0, 0, 0]}
    watched.watcher.start()
    try:
        expected = frozenset({(NodeId(2), 0), (NodeId(2), 1), (NodeId(3), 1), (NodeId(3), 2)})
        wait_until(lambda: (seen := watched.last()) and seen.reachable == expected, "ages are looked at")
        assert watched.told == [InterfacesChanged(links={}, reachable=expected)]
        watched.watcher.use_timing(600)
        wait_until(lambda: (seen := watched.last()) and (NodeId(3), 0) in seen.reachable, "the limit is another one")
        assert len(watched.told) == 2, "only changes are told"
    finally:
        watched.watcher.stop()


def test_a_watcher_that_was_never_started_can_be_stopped() -> None:
    Watched("127.0.0.1").watcher.stop()


# --- ping targets -----------------------------------------------------------------------------------------------------


@needs_root
def test_a_network_with_a_replying_target_is_not_silent() -> None:
    """The test advances the clock. Requests go out once a second, and local replies arrive immediately."""
    pinger = Pinger()
    wanted = {
        0: ("127.0.0.1", "lo", ("127.0.0.2",)),
        1: ("127.0.0.1", "lo", ("127.0.0.3", "192.0.2.200")),
        2: ("::1", "lo", ("0:0::1", "2001:db8::99")),
    }
    try:
        for second in range(8):
            pinger.step(wanted, float(second))
            time.sleep(0.02)
            pinger.step(wanted, second + 0.5)
            assert pinger.silent(second + 0.5) == {}
        assert len(pinger.filenos()) == 3
    finally:
        pinger.close()


@needs_root
@pytest.mark.parametrize(
    ("address", "targets"),
    [(ADDRESS, ("192.0.2.100", "192.0.2.101")), (ADDRESS6, ("2001:db8:77::100", "fe80::100"))],
    ids=["IPv4", "IPv6"],
)
def test_targets_that_do_not_answer_are_named(interface: str, address: str, targets: tuple[str, ...]) -> None:
    pinger = Pinger()
    wanted = {0: (address, interface, targets)}
    try:
        for tenth in range(int(SILENCE_S * 10)):
            pinger.step(wanted, tenth / 10)
            assert pinger.silent(tenth / 10) == {}
        assert pinger.silent(SILENCE_S) == {0: targets}
        pinger.step({}, SILENCE_S)
        assert pinger.silent(SILENCE_S) == {}
        assert pinger.filenos() == []
    finally:
        pinger.close()


@needs_root
def test_the_watcher_reports_silent_ping_targets(interface: str) -> None:
    watched = Watched(ADDRESS)
    watched.watcher.ping({0: ("192.0.2.100",)})
    watched.watcher.start()
    try:
        wait_until(
            lambda: (link := watched.link()) and link.problem == "no ping target replies (192.0.2.100)",
            "nobody answers",
        )
        watched.watcher.ping({})
        wait_until(lambda: (link := watched.link()) and not link.problem, "nobody is asked any more")
    finally:
        watched.watcher.stop()


def test_nothing_is_reported_if_the_socket_cannot_be_bound() -> None:
    """The source address does not exist on this machine."""
    pinger = Pinger()
    for second in range(10):
        pinger.step({0: ("203.0.113.9", "", ("203.0.113.1",))}, float(second))
    assert pinger.silent(10.0) == {}
    pinger.close()


@needs_root
def test_an_ipv6_target_replies_across_a_link(interface: str) -> None:
    """A link-local target needs the interface, and replies only to requests through that interface."""
    ip("address", "add", "fe80::77/64", "dev", f"{interface}p", "nodad")
    pinger = Pinger()
    wanted = {0: (ADDRESS6, interface, ("fe80::77",)), 1: (ADDRESS6, f"{interface}p", ("2001:db8:77::100",))}
    tenths = itertools.count()

    def only_the_second_is_silent() -> bool:
        """Advance a clock that runs ahead of the kernel's, which may need a second for neighbor discovery."""
        pinger.step(wanted, now_s := next(tenths) / 10)
        return now_s > SILENCE_S + 2 and pinger.silent(now_s) == {1: ("2001:db8:77::100",)}

    try:
        wait_until(only_the_second_is_silent, "one answers and the other does not")
    finally:
        pinger.close()


@needs_root
def test_targets_of_the_other_family_are_skipped(interface: str) -> None:
    """They cannot be pinged from this address, so nothing is reported."""
    pinger = Pinger()
    for second in range(10):
        pinger.step({0: (ADDRESS6, interface, ("192.0.2.100",)), 1: (ADDRESS, interface, ("::1",))}, float(second))
    assert pinger.silent(10.0) == {}
    assert pinger.filenos() == []
    pinger.close()


@needs_root
def test_pinging_starts_when_the_address_becomes_usable(interface: str) -> None:
    """An IPv6 address is unusable just after its link comes up."""
    pinger = Pinger()
    late = "2001:db8:77::9"
    wanted = {0: (late, interface, ("2001:db8:77::100",))}
    pinger.step(wanted, 0.0)
    assert pinger.filenos() == []
    ip("address", "add", f"{late}/71", "dev", interface, "nodad")
    pinger.step(wanted, REOPEN_S - 1)
    assert pinger.filenos() == [], "not at every step"
    pinger.step(wanted, REOPEN_S)
    assert len(pinger.filenos()) == 1
    pinger.close()
