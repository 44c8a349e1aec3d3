"""What validation reports about the lease and the stalls that the nodes have measured."""

from dataclasses import replace

import pytest

from clussvc.diagnostics.validate.timing_findings import timing_findings
from clussvc.model.config import Config
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.objects.nodes import Node
from clussvc.model.problems import Level
from clussvc.model.settings import LAN, auto_timing, parse_profile
from tests.unit.groups.samples import BUILT_IN_TYPES

NODE = Node(id=1, name="N1", addresses=("192.0.2.1",), port=1, up=True)
FIXED = Config(cluster="c", name="C", types=BUILT_IN_TYPES, level=LEVEL_MAX, nodes={1: NODE}, timing=LAN)
AUTO = replace(FIXED, timing=auto_timing(500))


def warnings(config: Config, **facts: int) -> list[str]:
    found = timing_findings(config, {"N1": facts})
    return [f"{each.sentence} {each.next_step}" for each in found if each.level == Level.WARNING]


def test_a_maximum_lease_that_is_exceeded_or_too_short_is_reported():
    node = replace(NODE, needed_lease_ms=2_000, needed_lease_because="stalled for 400 ms")
    (too_short,) = warnings(replace(AUTO, timing=auto_timing(700), maximum_lease_ms=700, nodes={1: node}))
    (exceeded,) = warnings(replace(FIXED, maximum_lease_ms=300))

    assert "MaximumLease=2000" in str(too_short)
    assert "only to the profile auto" in str(exceeded)


def test_a_tolerated_stall_or_a_silent_node_causes_no_warning():
    assert warnings(FIXED, worst_stall_ms=LAN.waits.pause_ms) == warnings(FIXED) == []


@pytest.mark.parametrize(
    ("config", "stall_ms", "remedy"),
    [
        (AUTO, 1_200, "cluster config set MinimumLease=1600"),
        (FIXED, 1_200, "cluster config set TimingProfile=1600ms"),
        (FIXED, 90_000, "Find out what stalled the machine."),
    ],
)
def test_a_longer_stall_gets_a_remedy_that_the_cluster_offers(config, stall_ms, remedy):
    (warning,) = warnings(config, worst_stall_ms=stall_ms)

    assert warning.startswith(f"N1 has stalled for up to {stall_ms} ms") and warning.endswith(remedy)


def test_the_remedy_removes_the_warning():
    assert warnings(replace(FIXED, timing=parse_profile("1600ms")), worst_stall_ms=1_200) == []


def test_auto_reports_its_lease_and_warns_at_its_limit():
    node = replace(NODE, needed_lease_ms=6_000, needed_lease_because="stalled for 2000 ms")
    config = replace(AUTO, timing=auto_timing(6_000), nodes={1: node}, lease_because="N1 stalled for 2000 ms")

    first = next(timing_findings(config, {}))

    assert (first.level, "6000 ms, because N1 stalled for 2000 ms" in first.sentence) == (Level.PASS, True)
    assert "has reached its longest lease" in warnings(config)[0]
    assert warnings(replace(config, nodes={1: replace(node, up=False)})) == []
