"""What validation reports about the timers of bonds and bridges."""

from dataclasses import replace

import pytest

from clussvc.diagnostics.validate.host.link_timers import link_timer_findings
from clussvc.model.config import Config
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.objects.networks import default_network
from clussvc.model.objects.nodes import Node
from clussvc.model.problems import Level
from clussvc.model.settings import LAN, auto_timing
from tests.unit.groups.samples import BUILT_IN_TYPES

NODES = {key: Node(id=key, name=f"N{key}", addresses=(f"10.0.0.{key}", f"10.0.1.{key}"), port=1) for key in (1, 2, 3)}
AUTO = Config(cluster="c", name="C", types=BUILT_IN_TYPES, level=LEVEL_MAX, nodes=NODES, timing=auto_timing(2_000))


def bond(gap_ms, mechanism="miimon", link="bond0"):
    return [{"link": link, "mechanism": mechanism, "settings": "", "gap_ms": gap_ms}]


def remedies(config, *stacks):
    findings = link_timer_findings(config, {"N1": {"link_timers": stacks}, "N2": {}, "N3": {"silent": "it is down"}})
    return [finding.next_step for finding in findings if finding.level == Level.WARNING]


@pytest.mark.parametrize(("gap_ms", "lease_ms"), [(100, 300), (3_000, 3_600)])
def test_auto_is_judged_by_its_shortest_lease_and_the_advice_ends_the_warning(gap_ms, lease_ms):
    assert remedies(AUTO, bond(gap_ms))[0].endswith(f"MinimumLease={lease_ms}")
    assert not remedies(replace(AUTO, minimum_lease_ms=lease_ms), bond(gap_ms))


def test_a_fixed_profile_is_judged_by_its_lease():
    assert not remedies(replace(AUTO, timing=LAN), bond(200))
    assert remedies(replace(AUTO, timing=LAN), bond(300))[0].endswith("TimingProfile=600ms")


@pytest.mark.parametrize("stack", [bond(None, "unmonitored"), bond(90_000, "lacp-slow"), bond(50_000, "stp")])
def test_no_lease_is_advised_for_a_very_long_gap(stack):
    (remedy,) = remedies(AUTO, stack)

    assert "second heartbeat network" in remedy
    assert "/prop" not in remedy


def test_a_second_network_counts_if_it_carries_heartbeats_over_other_links():
    for_clients = replace(default_network(1), role=2)

    assert not remedies(AUTO, bond(300), bond(300, link="bond1"))
    assert 1 == len(remedies(AUTO, bond(300), bond(300)))
    assert remedies(replace(AUTO, networks={for_clients.id: for_clients}), bond(300), [])
