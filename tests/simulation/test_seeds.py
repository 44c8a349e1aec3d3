"""About a minute of random stories, and that a seed always tells the same one.

``script/soak`` tells ten thousand; ``python -m tests.simulation --seed N`` tells one of them in words.
"""

from __future__ import annotations

import os
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

import pytest

from clussvc.model.settings import WAN
from tests.simulation.faults import DISK_KINDS, FITNESS_KINDS, KINDS, WITNESS_KINDS, Step
from tests.simulation.shrink import shrink
from tests.simulation.story import (
    FENCED_FROM,
    OUTAGES_FROM,
    PARALLEL_FROM,
    PUT_BACK,
    TIE_BREAKERS,
    Ending,
    draw_plot,
    tell,
)
from tests.simulation.world import World

REPOSITORY = Path(__file__).resolve().parents[2]
SEEDS = range(4)
DISK_SEEDS = range(1)
TIE_BREAKER_SEEDS = range(1)
PUT_BACK_SEEDS = range(2)
TIE_BREAKER_LESSONS = (
    # A node that was away did not know the coordinator, which had heard it in an earlier life.
    (1051, "dynamic"),
    # A node that wanted to join waited for one that had come back, and the other way round.
    (1098, "witness-dynamic"),
    (1104, "witness-dynamic"),
    # A node that had given up was taken into the log and sent out of it by turns, and never asked.
    (20_050_019, "witness-dynamic"),
    # A node outside of the log had missed a faster profile, and a stand-in came and went with its heartbeats.
    (20_060_247, "dynamic"),
)
SIZED_LESSONS = (
    # A node began with a slower profile while nothing was promised, and the referee had not noted that.
    (20_050_837, 3),
    # An instance had been told to move while the only node was paused.
    (20_051_495, 1),
    # An instance was left over for a node that was admitted and never came.
    (20_051_445, 3),
    # A service died while the successor of a monitor started, and the simulated one then never looked for remains.
    (20_070_767, 3),
)
FENCED_SEEDS = range(FENCED_FROM + 1, FENCED_FROM + 2)
PARALLEL_SEEDS = range(PARALLEL_FROM + 1, PARALLEL_FROM + 2)
OUTAGE_SEEDS = range(OUTAGES_FROM + 1, OUTAGES_FROM + 2)
LESSONS = [
    int(line.split()[0])
    for line in (Path(__file__).parent / "seeds.txt").read_text().splitlines()
    if not line.startswith("#")
]


def expect_well(ending: Ending) -> None:
    """Fail with the story in words unless it ended well."""
    assert not ending.rule, "\n".join([f"{ending.rule}: {ending.what}", *ending.words])


@pytest.mark.parametrize("seed", sorted({*SEEDS, *LESSONS, *FENCED_SEEDS, *PARALLEL_SEEDS, *OUTAGE_SEEDS}))
def test_a_random_story_breaks_no_promise_and_ends_well(seed: int) -> None:
    expect_well(tell(draw_plot(seed)))


@pytest.mark.parametrize("log", ["disk-reservations", "disk-leases"])
@pytest.mark.parametrize("seed", DISK_SEEDS)
def test_a_random_story_with_a_quorum_disk_ends_well(seed: int, log: str) -> None:
    expect_well(tell(draw_plot(seed, log=log)))


@pytest.mark.parametrize(("seed", "nodes"), SIZED_LESSONS)
def test_a_story_that_was_misjudged_once_ends_well(seed: int, nodes: int) -> None:
    expect_well(tell(draw_plot(seed, nodes=nodes, log="raft")))


def test_an_owner_whose_hold_is_shorter_than_a_heartbeat_grants_leases() -> None:
    expect_well(tell(draw_plot(20_050_173, nodes=2, log="disk-leases")))


def test_a_long_hold_that_was_set_for_a_millisecond_ends_well() -> None:
    expect_well(tell(draw_plot(20_070_178, log="disk-leases")))


def test_a_late_write_of_who_owned_the_disk_twice_meets_no_log() -> None:
    expect_well(tell(draw_plot(71542, log="disk-leases")))


@pytest.mark.parametrize(
    ("seed", "log"),
    [*TIE_BREAKER_LESSONS, *((seed, log) for log in sorted(TIE_BREAKERS) for seed in TIE_BREAKER_SEEDS)],
)
def test_a_random_story_with_a_tie_breaker_ends_well(seed: int, log: str) -> None:
    expect_well(tell(draw_plot(seed, log=log)))


@pytest.mark.parametrize("seed", PUT_BACK_SEEDS)
def test_a_random_story_of_machines_that_are_put_back_ends_well(seed: int) -> None:
    expect_well(tell(draw_plot(seed, log=PUT_BACK)))


def test_a_large_cluster_loses_a_node_and_goes_on() -> None:
    """With the ordered-log model and slow timings: every node talks to every other one. ``script/soak`` has 64."""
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
    """Its monitor stands still, and the owner of the disk judges at the first possible moment."""
    expect_well(tell(draw_plot(20_070_551, log="disk-leases")))


def test_nine_nodes_have_the_real_log() -> None:
    plot = draw_plot(109, nodes=9, log="raft")
    expect_well(tell(replace(plot, steps=plot.steps[:5], groups=(2,))))


def test_the_seeds_draw_every_fault_there_is() -> None:
    drawn = {step.kind for seed in range(300) for step in draw_plot(seed).steps}

    assert drawn == KINDS.keys() | FITNESS_KINDS.keys()
    drawn = {step.kind for seed in range(40) for step in draw_plot(seed, log="disk-leases").steps}
    assert drawn >= set(DISK_KINDS)
    drawn = {step.kind for seed in range(40) for step in draw_plot(seed, log="witness").steps}
    assert drawn >= set(WITNESS_KINDS)


def test_a_seed_tells_the_same_story_in_every_process() -> None:
    """Twice, with another hash of texts: nothing may depend on the order of a set."""
    hashes = set()
    for hash_seed in ("1", "2"):
        told = subprocess.run(
            [sys.executable, "-m", "tests.simulation", "--seed", "31"],
            cwd=REPOSITORY,
            env=os.environ | {"PYTHONHASHSEED": hash_seed},
            capture_output=True,
            text=True,
            check=True,
            timeout=300,
        )
        hashes.add(told.stdout.splitlines()[-1])

    assert len(hashes) == 1
    assert len(hashes.pop()) == 32


def test_a_failing_story_is_told_in_words_and_made_shorter(monkeypatch: pytest.MonkeyPatch) -> None:
    """With a product that never gives up its resources; the one step that matters is found."""
    monkeypatch.setattr("clussvc.node.NodeCore._check_lease", lambda core, at_ms: None)
    monkeypatch.setattr("clussvc.node.NodeCore._check_deadmen", lambda core: None)
    monkeypatch.setattr("tests.simulation.monitors.SimMonitor._fire", lambda monitor, until_ms: None)
    plot = draw_plot(3, nodes=3, log="ordered")
    cut = Step(at_ms=3_000, kind="isolation", picks=(0.5, 0.2, 0.3, 0.4), for_ms=4_000)
    idle = [Step(at_ms=at_ms, kind="drift", picks=(0.1, 0.5, 0.3, 0.4), for_ms=10) for at_ms in (1_000, 2_000, 9_000)]
    ending = tell(replace(plot, steps=(*idle[:2], cut, idle[2]), groups=(2, 2, 2)))

    assert ending.rule in ("R2", "one owner", "R1")
    assert any("isolation" in line for line in ending.words)
    assert [step.kind for step in shrink(ending).plot.steps] == ["isolation"]
