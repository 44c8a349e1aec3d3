"""Changes of the timing: new profiles, leases given as numbers, and the lease that ``auto`` selects."""

from __future__ import annotations

from dataclasses import replace

import pytest

from clussvc.model.properties.constants import LEASE_MS_RANGE
from clussvc.model.quorum import Quorum, QuorumKind, slowest_silence_ms
from clussvc.model.settings import timing_for_lease
from clussvc.state.apply.cluster import set_cluster_properties
from clussvc.state.nodes.lease_policy import lease_floor
from clussvc.state.object_values import values_of
from clussvc.state.updates import (
    CloseWitness,
    OpenWitness,
    ReportLeaseNeed,
    SetClusterProperties,
    SetWitness,
)
from tests.unit.state.world import CREATE_CLUSTER, N1, N2, N3, World, join, three_nodes


def setting(**common: str | int) -> SetClusterProperties:
    return SetClusterProperties(common=common, quicker=True)


def need(world: World, node, lease_ms: int, *, shorten: bool = False) -> int:
    version = world.config.voters_version if shorten else 0
    world.do(ReportLeaseNeed(node=node, lease_ms=lease_ms, because="stalled for 300 ms", shorten_at_version=version))
    return world.config.timing.lease_ms


@pytest.fixture
def auto() -> World:
    return three_nodes().do(setting(TimingProfile="auto"))


@pytest.mark.parametrize(
    ("text", "shown", "lease_ms"),
    [("VM", "vm", 5_000), ("cloud", "cloud", 30_000), ("1500", "1500ms", 1_500), ("2.5s", "2500ms", 2_500)],
)
def test_a_profile_or_a_lease_can_be_set(text, shown, lease_ms):
    world = three_nodes().do(setting(TimingProfile=text))

    assert (shown, lease_ms) == (values_of(world.config, world.config)["TimingProfile"], world.config.timing.lease_ms)


def test_the_default_is_the_profile_of_a_new_cluster():
    world = three_nodes().do(setting(TimingProfile="wan"), setting(TimingProfile=None))

    assert values_of(world.config, world.config)["TimingProfile"] == "auto"


@pytest.mark.parametrize("text", ["99", "61s", "auto:200", "-500", "1.5", ""])
def test_invalid_values_are_refused(auto, text):
    assert "or a lease from 100ms to 60s" in auto.send(setting(TimingProfile=text)).refusal.message


def test_derived_times_are_valid_and_never_decrease():
    timings = [timing_for_lease(each) for each in range(LEASE_MS_RANGE[0], LEASE_MS_RANGE[1] + 1, 7)]

    assert not any(timing_problems(each) or each.raft_election_ms < 4 * each.raft_heartbeat_ms for each in timings)
    for name in ("heartbeat_interval_ms", "release_budget_ms", "raft_election_ms"):
        assert [getattr(each, name) for each in timings] == sorted(getattr(each, name) for each in timings)


@pytest.mark.parametrize("created", ["lan", "auto", "cloud"])
@pytest.mark.parametrize("quorum", [Quorum(), Quorum(kind=QuorumKind.DISK), Quorum(former_hold_ms=700)])
def test_the_slowest_silence_covers_every_timing_that_was_used(created, quorum):
    world = World().do(replace(CREATE_CLUSTER, timing_profile=created))
    used = [world.config.timing.profile]
    for text in ("fast", "loopback", "vm", "auto", "wan", "6500", "lan", "cloud", "60s", "fast"):
        used.append(world.do(setting(TimingProfile=text)).config.timing.profile)
        longest_ms = max(each.timing_of(profile).silence_ms() for profile in used for each in (quorum, Quorum()))

        assert slowest_silence_ms(quorum, world.config.longest_lease_ms) >= longest_ms


def test_a_cluster_that_has_always_been_fast_does_not_allow_for_wan():
    config = World().do(replace(CREATE_CLUSTER, timing_profile="auto")).config

    assert slowest_silence_ms(config.quorum, config.longest_lease_ms) == config.timing.silence_ms()


def test_one_node_lengthens_the_lease_and_only_all_together_shorten_it(auto):
    assert need(auto, N2, 1_400) == 1_400
    assert [("timing.lengthened", "NODE2 stalled for 300 ms")] == [(each.name, each.because) for each in auto.records]
    assert [need(auto, N2, 200), need(auto, N1, 200, shorten=True)] == [1_400, 500]
    assert [need(auto, N3, 200), need(auto, N1, 200, shorten=True)] == [500, 200]
    assert [each.name for each in auto.records] == ["timing.shortened"]
    assert auto.config.timing.down_after_ms() == 361
    assert values_of(auto.config, auto.config)["TimingProfile"] == "auto"


def test_a_request_to_shorten_is_void_after_another_change(auto):
    version = auto.config.voters_version
    assert [need(auto, N2, 1_400), need(auto, N2, 200)] == [1_400, 1_400]

    auto.do(ReportLeaseNeed(node=N1, lease_ms=200, because="", shorten_at_version=version))

    assert auto.config.timing.lease_ms == 1_400


def test_setting_auto_again_keeps_the_lease_and_a_fixed_profile_ignores_reports(auto):
    need(auto, N2, 1_400)
    assert auto.do(setting(TimingProfile="auto")).config.timing.lease_ms == 1_400

    assert need(auto.do(setting(TimingProfile="lan")), N2, 6_000) == 500


def test_the_maximum_lease_limits_what_the_nodes_need(auto):
    need(auto, N2, 2_000)

    assert auto.do(setting(MaximumLease=900)).config.timing.lease_ms == need(auto, N2, 6_000) == 900
    assert auto.config.lease_because.startswith("MaximumLease is 900, although ")
    assert auto.do(setting(MaximumLease=0)).config.timing.lease_ms == 6_000
    auto.do(setting(TimingProfile="wan"))
    assert auto.do(setting(TimingProfile="auto", MaximumLease=900)).config.timing.lease_ms == 900
    assert auto.do(setting(MinimumLease=6_000)).config.timing.lease_ms == 6_000


@pytest.mark.parametrize(("minimum_ms", "maximum_ms", "least_ms"), [(0, 199, 200), (2_000, 1_000, 2_000)])
def test_a_maximum_lease_below_the_minimum_is_refused(auto, minimum_ms, maximum_ms, least_ms):
    refusal = set_cluster_properties(auto.config, setting(MinimumLease=minimum_ms, MaximumLease=maximum_ms))

    assert f"choose at least {least_ms}" in refusal.message


def test_the_minimum_lease_takes_effect_at_once_in_both_directions(auto):
    need(auto, N2, 700)

    assert auto.do(setting(MinimumLease=9_000)).config.timing.lease_ms == 9_000
    assert auto.do(setting(MinimumLease=0)).config.timing.lease_ms == 700


def test_disks_and_servers_keep_the_release_budget_of_lan(auto):
    assert lease_floor(auto.config).lease_ms == 200
    disk = replace(next(iter(auto.config.resources.values())), type="Physical Disk")

    floor = lease_floor(replace(auto.config, resources={disk.id: disk}))

    assert (500, "Physical Disk") == (floor.lease_ms, floor.because.type)


@pytest.mark.parametrize("name", ["PostgreSQL Copy", "PostgreSQL Leader", "MariaDB Replica", "MariaDB Primary"])
def test_replicated_databases_keep_the_release_budget_of_lan(auto, name):
    """A killed server that is in fsync can take longer than the shortest budget to exit, and would fence its node."""
    types = auto.config.types
    database = replace(next(iter(auto.config.resources.values())), type=name)

    assert lease_floor(replace(auto.config, types=types, resources={database.id: database})).lease_ms == 500


@pytest.mark.parametrize(
    ("path", "lease_ms"),
    [("witness://host", 200), ("/share", 500), ("s3://bucket", 500), ("", 500)],
)
def test_two_nodes_get_the_shortest_lease_only_with_the_witness_daemon(path, lease_ms):
    world = join(World().do(replace(CREATE_CLUSTER, timing_profile="auto")).up(N1), "NODE2")
    world.do(SetWitness(path=path, token="0" * 16, credential="secret" if "://" in path else ""))
    need(world, N2, 200)

    assert need(world, N1, 200, shorten=True) == lease_ms


def test_a_change_of_the_timing_leaves_an_open_witness_open():
    world = join(World().do(CREATE_CLUSTER).up(N1), "NODE2")
    world.do(SetWitness(path="/share", token="0" * 16))
    world.do(OpenWitness(voters_version=world.config.voters_version))

    assert world.do(setting(TimingProfile="wan"), setting(TimingProfile="lan")).config.witness_open
    world.do(CloseWitness(voters_version=world.config.voters_version), setting(TimingProfile="wan"))
    assert not world.config.witness_open


def timing_problems(timing) -> tuple[str, ...]:
    """Return a message for each problem with these values."""
    problems = []
    if not 5 <= timing.heartbeat_interval_ms <= 10_000:
        problems.append(f"heartbeat_interval_ms is {timing.heartbeat_interval_ms}; it must be in the range 5..10000")
    if timing.lease_ms < 4 * timing.heartbeat_interval_ms:
        problems.append(
            f"lease_ms is {timing.lease_ms}; it must be at least four heartbeats ({4 * timing.heartbeat_interval_ms}),"
            " or three lost datagrams would stop a healthy node"
        )
    if timing.release_budget_ms < 50:
        problems.append(f"release_budget_ms is {timing.release_budget_ms}; it must be at least 50")
    if timing.raft_election_ms < 3 * timing.raft_heartbeat_ms:
        problems.append(
            f"raft_election_ms is {timing.raft_election_ms}; it must be at least three times raft_heartbeat_ms"
            f" ({3 * timing.raft_heartbeat_ms})"
        )
    if not 0 <= timing.drift_ppm <= 100_000:
        problems.append(f"drift_ppm is {timing.drift_ppm}; it must be in the range 0..100000")
    return tuple(problems)
