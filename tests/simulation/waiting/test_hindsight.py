"""No outage exceeds twice the best choice in hindsight plus the detection time, and the check notices wrong rules."""

from dataclasses import replace

import pytest

from clussvc.groups.owner import owned_groups
from clussvc.quorum.membership import fencing
from clussvc.quorum.recovery import starts, waits
from clussvc.quorum.recovery.waits import Wait, WaitReason, Waits
from tests.simulation.mutations.base import broken_by
from tests.simulation.waiting.hindsight import (
    BoundExceeded,
    Fault,
    add_fence_devices,
    check_fault,
    check_trace,
    start_group,
)
from tests.simulation.world import World

SEEDS = (2, 3)
_cost_ms, _record_start = Waits.cost_ms, owned_groups.record_start


def _lost_in_a_move(config, resource, *rest):
    record = _record_start(config, resource, *rest)
    return replace(record, latest_ms=0, after_failure_ms=0) if resource.start else record


MUTATIONS = {
    "no group waits": (Waits, "measured_on", lambda *_: {}),
    "every group waits": (Waits, "_decide", lambda *_: Wait(8_000, WaitReason.LIMIT)),
    "the wait has no limit": (waits, "SILENCE_MS_MAX", 10**9),
    "the cost is tripled": (Waits, "cost_ms", lambda *arguments: 3 * _cost_ms(*arguments)),
    "only one resource counts": (starts, "longest_path_ms", lambda _, __, durations: max(durations.values())),
    "a move loses the cost": (owned_groups, "record_start", _lost_in_a_move),
    "fencing ignores the waits": (fencing, "patience_ms", lambda *_: 5_000),
}


@pytest.mark.parametrize("seed", SEEDS)
def test_outages_stay_within_the_bound(seed):
    check_trace(seed)


def test_outages_stay_within_the_bound_near_each_threshold():
    with World(nodes=3) as world:
        world.form()
        add_fence_devices(world)
        starts_ms = {start_group(world, f"g{ms}", ms // 2, ms // 2): ms for ms in (100, 4_000, 12_000)}
        for group, fault in (
            ("g-g4000", ("pause", 2_200)),
            ("g-g12000", ("pause", 6_000)),
            ("g-g4000", ("crash",)),
            ("g-g4000", ("pause", 1_200)),
            ("g-g12000", ("crash",)),
        ):
            check_fault(world, Fault(fault[0], world.online_on(group), *fault[1:]), starts_ms)


@pytest.mark.parametrize("name", MUTATIONS)
def test_the_mutation_is_caught(name):
    with broken_by(MUTATIONS[name])(), pytest.raises(BoundExceeded):
        test_outages_stay_within_the_bound_near_each_threshold()
