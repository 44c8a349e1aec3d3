"""About a minute of random scenarios, regression seeds, and the determinism of the simulator.

``script/soak`` runs new seeds. ``python -m tests.simulation --seed N`` runs one.
"""

from __future__ import annotations

import os
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

import pytest

from clussvc.model.settings import WAN
from tests.simulation.faults.steps import DISK_KINDS, HEALTH_KINDS, KINDS, OUTAGE_KINDS, WITNESS_KINDS, Step
from tests.simulation.mutations.quorum_disk import draw_disk_copies
from tests.simulation.run import (
    AGED_FROM,
    AUTO_FROM,
    FENCED_FROM,
    OUTAGES_FROM,
    PARALLEL_FROM,
    REVERTED,
    TIE_BREAKERS,
    RunResult,
    draw_scenario,
    run_scenario,
)
from tests.simulation.shrink import shrink
from tests.simulation.world import World

REPOSITORY = Path(__file__).resolve().parents[2]
SEEDS = range(4)
DISK_SEEDS = range(1)
TIE_BREAKER_SEEDS = range(1)
REVERT_SEEDS = range(2)
TIE_BREAKER_REGRESSIONS = (
    # A returning node did not know the coordinator, which had received heartbeats from its earlier incarnation.
    (1051, "dynamic"),
    # A joining node and a returning node waited for each other.
    (1098, "witness-dynamic"),
    (1104, "witness-dynamic"),
    # A node that had given up was alternately added to and removed from the log, and never requested admission.
    (20_050_019, "witness-dynamic"),
    # A node outside the log had missed a faster profile, and a virtual voter came and went with its heartbeats.
    (20_060_247, "dynamic"),
)
SIZED_REGRESSIONS = (
    # A node started with a slower profile while the rules were suspended, and the checker had not recorded that.
    (20_050_837, 3),
    # An instance had a pending move while the only node was paused.
    (20_051_495, 1),
    # An instance was left over for a node that was admitted but never joined.
    (20_051_445, 3),
    # A service died while a replacement monitor was starting, and the simulated monitor never cleaned up leftovers.
    (20_070_767, 3),
)
OUTAGE_REGRESSIONS = (
    # An instance was removed right after a pause, and before that was reported.
    87_459_223,
    # An instance was removed by the entry that reported its failure.
    36_987_344,
    # A failure was refused as stale, because the owner had lost its lease.
    80_449_328,
    # A node's report of an earlier loss narrowed a later one.
    4_936_930,
    # A group arrived after its new owner's silence, and before that was reported.
    7_578_305,
    # The core was delayed further after a pause, and a heartbeat of that time seemed to refute the pause.
    67_622_016,
)
STATUS_REGRESSIONS = (
    # The owner's silence began, or was first counted, well after it had lost power.
    1115,
    1747,
    # A command that took a group offline was committed late, and dated before the group came online.
    1861,
    # The owner never returned, and the node that reported the loss of quorum had never heard it.
    1949,
    # Without a leader, a member showed its own running resource as offline.
    1261,
    # A node was admitted twice after a short power loss, and its report dated only the second loss.
    10_701_569,
    # An instance was removed, and added again after a rename of its group. The checker had missed the removal.
    67_174_037,
    # The checker had missed a resource that was deleted later: the only one that ran, and the only one that did not.
    20_875,
    55_335_141,
    # Resources failed on a node whose port was closed, and which lost quorum before it could report them.
    46_911_037,
    # The owner was paused for 4 s and kept its lease, which the history lists as an incident of the node.
    54_453_319,
    # The owner's port was closed just after its restart, so it knew no leader and could not report a start.
    28_932_221,
    # Without a leader, a member showed its own group as online after it had stopped it for a move.
    22_527_935,
    # The owner restarted, and did not know a new node yet. That node learned only that the others heard the owner.
    11_875_732,
)
FENCED_SEEDS = range(FENCED_FROM + 1, FENCED_FROM + 2)
PARALLEL_SEEDS = range(PARALLEL_FROM + 1, PARALLEL_FROM + 2)
OUTAGE_SEEDS = range(OUTAGES_FROM + 1, OUTAGES_FROM + 2)
SAMPLE = (*SEEDS, *FENCED_SEEDS, *PARALLEL_SEEDS, *OUTAGE_SEEDS)
REGRESSION_SEEDS = [
    int(line.split()[0])
    for line in (Path(__file__).parent / "seeds.txt").read_text().splitlines()
    if not line.startswith("#")
]


def assert_passed(result: RunResult) -> None:
    """Fail with the trace if the run violated an invariant."""
    assert not result.rule, "\n".join([f"{result.rule}: {result.what}", *result.trace])


@pytest.mark.suite("unit")
@pytest.mark.parametrize("seed", SAMPLE)
def test_random_scenario_passes(seed: int) -> None:
    assert_passed(run_scenario(draw_scenario(seed)))


@pytest.mark.parametrize("seed", sorted(set(REGRESSION_SEEDS) - set(SAMPLE)))
def test_regression_seed_passes(seed: int) -> None:
    assert_passed(run_scenario(draw_scenario(seed)))


@pytest.mark.parametrize(("number", "log"), [(1, "raft"), (2, "disk-leases"), (3, "witness")])
def test_scenario_passes_while_counters_and_clocks_reach_their_limits(number: int, log: str) -> None:
    assert_passed(run_scenario(draw_scenario(AGED_FROM + number, nodes=3 if log == "raft" else 2, log=log)))


def test_a_group_resumes_after_two_owners_of_the_quorum_disk_have_met() -> None:
    assert_passed(run_scenario(draw_disk_copies(7001)))


@pytest.mark.parametrize("log", ["disk-reservations", "disk-leases"])
@pytest.mark.parametrize("seed", DISK_SEEDS)
def test_random_scenario_with_a_quorum_disk_passes(seed: int, log: str) -> None:
    assert_passed(run_scenario(draw_scenario(seed, log=log)))


@pytest.mark.parametrize(("seed", "nodes"), SIZED_REGRESSIONS)
def test_former_false_positive_passes(seed: int, nodes: int) -> None:
    assert_passed(run_scenario(draw_scenario(seed, nodes=nodes, log="raft")))


@pytest.mark.parametrize("seed", STATUS_REGRESSIONS)
def test_status_and_history_are_true(seed: int) -> None:
    assert_passed(run_scenario(draw_scenario(seed, log="ordered")))


@pytest.mark.parametrize("seed", OUTAGE_REGRESSIONS)
def test_outages_are_true(seed: int) -> None:
    assert_passed(run_scenario(draw_scenario(seed)))


def test_group_is_taken_offline_while_its_resource_ignores_a_stop_request() -> None:
    assert_passed(run_scenario(draw_scenario(33_169_948)))


def test_failure_is_reported_only_after_the_failover_that_it_caused() -> None:
    assert_passed(run_scenario(draw_scenario(45_312_503)))


def test_parallel_group_is_taken_offline_while_an_owner_cannot_report() -> None:
    assert_passed(run_scenario(draw_scenario(10_487_179)))


def test_node_starts_with_a_slower_profile_than_it_had_read_before_a_power_loss() -> None:
    assert_passed(run_scenario(draw_scenario(76_368_886)))


@pytest.mark.parametrize("seed", [37_933_798, 49_998_173], ids=["late report of a start", "lost owner"])
def test_time_for_which_a_group_is_taken_offline_is_no_outage(seed: int) -> None:
    assert_passed(run_scenario(draw_scenario(seed)))


def test_node_with_a_full_disk_stays_out_while_the_others_change_to_a_faster_profile() -> None:
    assert_passed(run_scenario(draw_scenario(18_174_181)))


def test_owner_with_a_disk_lease_shorter_than_a_heartbeat_grants_leases() -> None:
    assert_passed(run_scenario(draw_scenario(20_050_173, nodes=2, log="disk-leases")))


def test_long_disk_lease_that_is_set_for_a_millisecond_is_safe() -> None:
    assert_passed(run_scenario(draw_scenario(20_070_178, log="disk-leases")))


def test_late_write_of_a_two_time_disk_owner_does_not_damage_the_log() -> None:
    assert_passed(run_scenario(draw_scenario(71542, log="disk-leases")))


@pytest.mark.parametrize(
    ("seed", "log"),
    [*TIE_BREAKER_REGRESSIONS, *((seed, log) for log in sorted(TIE_BREAKERS) for seed in TIE_BREAKER_SEEDS)],
)
def test_random_scenario_with_a_tie_breaker_passes(seed: int, log: str) -> None:
    assert_passed(run_scenario(draw_scenario(seed, log=log)))


@pytest.mark.parametrize("seed", REVERT_SEEDS)
def test_random_scenario_with_reverted_machines_passes(seed: int) -> None:
    assert_passed(run_scenario(draw_scenario(seed, log=REVERTED)))


def test_random_scenario_with_the_profile_auto_passes_and_changes_the_lease() -> None:
    """The one-minute outage is left to other seeds, because it would take most of the time."""
    scenario = draw_scenario(AUTO_FROM + 1, log="ordered")
    steps = tuple(step for step in scenario.steps if step.kind not in OUTAGE_KINDS)

    result = run_scenario(replace(scenario, steps=steps))

    assert_passed(result)
    assert min(result.counts[each] for each in ("lengthened", "shortened", "resumed")) > 0


def test_large_cluster_survives_a_node_failure() -> None:
    """All nodes exchange heartbeats, so this uses the ordered-log model and slow timings. ``largest`` uses 64."""
    count = int(os.environ.get("CLUSSVC_LARGEST", "16"))
    with World(nodes=count, log="ordered", timing=WAN) as world:
        world.start()
        world.run_until(lambda: len(world.members()) == count)
        group = world.make_group("big", {"a": [], "b": ["a"]}, on="n9")
        world.run_until(lambda: world.online_on(group) is not None)
        owner = world.online_on(group)
        assert owner is not None
        world.crash(owner)
        world.run_until(lambda: world.online_on(group) not in (None, owner))


def test_a_node_that_fences_itself_has_stopped_before_it_is_declared_down() -> None:
    """The node's monitor is frozen, and the disk's owner declares the node down at the earliest possible moment."""
    assert_passed(run_scenario(draw_scenario(20_070_551, log="disk-leases")))


def test_nine_nodes_work_with_the_raft_log() -> None:
    scenario = draw_scenario(109, nodes=9, log="raft")
    assert_passed(run_scenario(replace(scenario, steps=scenario.steps[:5], groups=(2,))))


def test_seeds_cover_every_fault_kind() -> None:
    drawn = {step.kind for seed in range(300) for step in draw_scenario(seed).steps}

    assert drawn == KINDS.keys() | HEALTH_KINDS.keys()
    drawn = {step.kind for seed in range(40) for step in draw_scenario(seed, log="disk-leases").steps}
    assert drawn >= set(DISK_KINDS)
    drawn = {step.kind for seed in range(40) for step in draw_scenario(seed, log="witness").steps}
    assert drawn >= set(WITNESS_KINDS)


def test_seed_gives_the_same_run_in_every_process() -> None:
    """The two processes hash strings differently, so nothing may depend on the order of a set."""
    hashes = set()
    for hash_seed in ("1", "2"):
        completed = subprocess.run(
            [sys.executable, "-m", "tests.simulation", "--seed", "31"],
            cwd=REPOSITORY,
            env=os.environ | {"PYTHONHASHSEED": hash_seed},
            capture_output=True,
            text=True,
            check=True,
            timeout=300,
        )
        hashes.add(completed.stdout.splitlines()[-1])

    assert len(hashes) == 1
    assert len(hashes.pop()) == 32


def test_failing_scenario_is_traced_and_shrunk(monkeypatch: pytest.MonkeyPatch) -> None:
    """The product is patched never to release its resources. Shrinking finds the only step that matters."""
    monkeypatch.setattr("clussvc.core.node.NodeCore._check_lease", lambda core, at_ms: None)
    monkeypatch.setattr("clussvc.core.node.NodeCore._check_deadmen", lambda core: None)
    monkeypatch.setattr("tests.simulation.components.monitors.SimMonitor._fire", lambda monitor, until_ms: None)
    scenario = draw_scenario(3, nodes=3, log="ordered")
    cut = Step(at_ms=3_000, kind="isolation", picks=(0.5, 0.2, 0.3, 0.4), for_ms=4_000)
    idle = [Step(at_ms=at_ms, kind="drift", picks=(0.1, 0.5, 0.3, 0.4), for_ms=10) for at_ms in (1_000, 2_000, 9_000)]
    result = run_scenario(replace(scenario, steps=(*idle[:2], cut, idle[2]), groups=(2, 2, 2)))

    assert result.rule in ("R2", "one owner", "R1")
    assert any("isolation" in line for line in result.trace)
    assert [step.kind for step in shrink(result).scenario.steps] == ["isolation"]
