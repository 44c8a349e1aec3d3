"""The short duplicate check of an address that comes from another node."""

from __future__ import annotations

import sys
from pathlib import Path
from types import SimpleNamespace

import pytest

from clussvc.model.settings import FAST, LAN, LOOPBACK, WAN, Timing
from clussvc.model.states import StateChangeReason
from clussvc.resources.types.network.duplicate_check import CheckDuration
from clussvc.system.net.conflicts import CHECK_S
from tests.adapters.resources.types.network.test_ip_address import cabled, ip, pytestmark  # noqa: F401

FIND = """
from ipaddress import ip_address
from clussvc.system.net import arp, ndp, rtnetlink
link = next(link for link in rtnetlink.links() if link.name == "eth0")
for duration_s in (0.003, 0):
    print(arp.find_duplicate(link.name, link.hardware, (), ip_address("10.77.0.100"), duration_s) or "none")
    print(ndp.find_duplicate(link, (), ip_address("fd77::100"), duration_s) or "none")
print(arp.find_duplicate(link.name, link.hardware, (), ip_address("10.77.0.101"), 0.003) or "none")
print(ndp.find_duplicate(link, (), ip_address("fd77::101"), 0.003) or "none")
"""


@pytest.mark.parametrize(
    ("reason", "timing", "first_s"),
    [
        (StateChangeReason.MOVE, WAN, 0.003),
        (StateChangeReason.FAILOVER, FAST, 0.003),
        (StateChangeReason.FAILOVER, LAN, 0.003),
        (StateChangeReason.FAILOVER, LOOPBACK, 0.007),
        (StateChangeReason.FAILOVER, WAN, CHECK_S),
        (StateChangeReason.RESTART, FAST, CHECK_S),
        (StateChangeReason.ADMINISTRATOR, FAST, CHECK_S),
        (StateChangeReason.UNKNOWN, FAST, CHECK_S),
    ],
)
def test_only_the_first_check_of_a_takeover_is_short(reason: StateChangeReason, timing: Timing, first_s: float) -> None:
    check = CheckDuration(SimpleNamespace(reason=reason, release_budget_ms=timing.release_budget_ms))

    assert [check.next_s(), check.next_s()] == pytest.approx([first_s, CHECK_S])


def test_a_short_check_finds_a_neighbour_even_if_its_time_is_up(tmp_path: Path) -> None:
    """A duration of 0 stands for a thread that was descheduled after each probe."""
    with cabled(tmp_path, ("10.77.0.1/24",)) as cable:
        ip("-n", cable.here, "address", "add", "fd77::1/64", "dev", "eth0", "nodad")
        ip("-n", cable.there, "address", "add", "10.77.0.100/24", "dev", "eth0")
        ip("-n", cable.there, "address", "add", "fd77::100/64", "dev", "eth0", "nodad")
        other = ip("-n", cable.there, "-br", "link", "show", "eth0").split()[2]

        found = ip("netns", "exec", cable.here, sys.executable, "-c", FIND).split()

    assert found == [other] * 4 + ["none"] * 2
