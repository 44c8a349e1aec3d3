"""Tests of when a node reports its interfaces."""

from __future__ import annotations

from dataclasses import replace

from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.objects.networks import Interface
from clussvc.model.settings import WAN
from clussvc.quorum.membership.interface_reports import CHECK_INTERVAL_MS, SETTLE_MS, InterfaceReporter
from clussvc.state.nodes.connectivity import LinkStatus
from tests.unit.state.test_connectivity import N1, N2, N3, cluster

EVERYBODY = frozenset({(N2, 0), (N3, 0), (N2, 1), (N3, 1)})
DOWN = LinkStatus(problem="the link is down")


class ReporterHarness:
    """One node's reporter with a clock. Its reports are applied to the configuration immediately."""

    def __init__(self) -> None:
        self.config: Config = cluster(3, networks=2)
        reported = tuple(Interface(position=place, address=f"10.0.{place}.1") for place in (0, 1))
        nodes = {**self.config.nodes, N1: replace(self.config.nodes[N1], interfaces=reported)}
        self.config = replace(self.config, nodes=nodes)
        self.watch = InterfaceReporter(N1)
        self.now_ms = 0

    def poll(self, ms: int = 0, *, lately: frozenset[NodeId] = frozenset((N2, N3))) -> tuple[Interface, ...] | None:
        self.now_ms += ms
        view = self.watch.pending_report(self.config, lambda: lately, self.now_ms)
        if view is not None:
            me = replace(self.config.nodes[N1], interfaces=view)
            self.config = replace(self.config, nodes={**self.config.nodes, N1: me})
        return view


def test_nothing_is_reported_before_the_first_observation() -> None:
    bench = ReporterHarness()
    assert bench.poll() is None
    assert bench.poll(10 * SETTLE_MS) is None


def test_a_link_failure_is_reported_at_once_and_its_recovery_after_a_delay() -> None:
    bench = ReporterHarness()
    bench.watch.update({0: DOWN}, EVERYBODY)
    reported = bench.poll()
    assert reported is not None
    assert reported[0].trouble == DOWN.problem
    assert bench.poll(CHECK_INTERVAL_MS) is None

    bench.watch.update({0: LinkStatus()}, EVERYBODY)
    assert bench.poll() is None
    assert bench.poll(SETTLE_MS - 1) is None
    assert bench.poll(CHECK_INTERVAL_MS) is not None
    assert bench.poll(SETTLE_MS) is None


def test_the_loss_of_all_links_is_reported_only_while_heartbeats_arrive() -> None:
    """They do if only the ping targets have failed. Otherwise the report would arrive after the links have returned."""
    bench = ReporterHarness()
    bench.watch.update({0: DOWN, 1: DOWN}, EVERYBODY)

    for now_ms in range(0, 5 * SETTLE_MS, CHECK_INTERVAL_MS):
        assert bench.watch.pending_report(bench.config, lambda: (N2, N3), now_ms, silent_ms=now_ms) is None

    assert bench.poll(5 * SETTLE_MS) is None
    assert bench.poll(SETTLE_MS) is not None


def test_a_lasting_silence_is_reported() -> None:
    bench = ReporterHarness()
    bench.watch.update({}, EVERYBODY - {(N2, 1)})
    assert bench.poll() is None
    bench.watch.update({}, EVERYBODY)
    assert bench.poll(SETTLE_MS // 2) is None
    bench.watch.update({}, EVERYBODY - {(N2, 1)})
    assert bench.poll(SETTLE_MS // 2) is None, "it was interrupted"
    reported = bench.poll(SETTLE_MS)
    assert reported is not None
    assert reported[1].silent == (N2,)


def test_a_slow_profile_waits_for_three_heartbeats() -> None:
    bench = ReporterHarness()
    bench.config = replace(bench.config, timing=WAN)
    bench.watch.update({}, EVERYBODY - {(N2, 1)})
    assert bench.poll() is None
    assert bench.poll(3 * WAN.heartbeat_interval_ms - 1) is None
    assert bench.poll(CHECK_INTERVAL_MS) is not None


def test_a_peer_that_is_silent_everywhere_is_not_reported() -> None:
    bench = ReporterHarness()
    bench.watch.update({}, frozenset({(N3, 0), (N3, 1)}))
    assert bench.poll(lately=frozenset((N3,))) is None
    assert bench.poll(10 * SETTLE_MS, lately=frozenset((N3,))) is None


def test_client_networks() -> None:
    bench = ReporterHarness()
    assert bench.watch.working_client_networks(bench.config, member=True) == 2
    bench.watch.update({1: DOWN}, EVERYBODY)
    assert bench.watch.working_client_networks(bench.config, member=True) == 1
    lost = cluster(3, networks=2, misses={(1, 2), (1, 3), (2, 1), (3, 1)})
    assert bench.watch.working_client_networks(lost, member=True) == 0
    # For a non-member, the reports in the log are out of date.
    assert bench.watch.working_client_networks(lost, member=False) == 1


def test_a_link_that_returns_later_than_the_others_is_reported_only_if_that_lasts() -> None:
    bench = ReporterHarness()
    bench.watch.update({0: DOWN, 1: DOWN}, frozenset())
    bench.watch.update({0: DOWN, 1: LinkStatus()}, EVERYBODY)

    assert bench.poll() is None
    assert bench.poll(SETTLE_MS) is not None
