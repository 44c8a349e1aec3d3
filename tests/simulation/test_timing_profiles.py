"""A change to a timing profile that the network cannot sustain is reverted; one that it can sustain stays."""

from __future__ import annotations

import pytest

from clussvc.global_update.updates import SetClusterProperties
from tests.simulation.world import World

FASTER = SetClusterProperties(common={"TimingProfile": "fast"}, quicker=True)


@pytest.mark.parametrize(
    ("nodes", "one_way_ms", "seed"),
    [(4, 52.0, 1), (3, 52.0, 3), (2, 40.0, 2), (3, 110.0, 4)],
    ids=["witness", "level 0", "lease comes and goes", "no leader can be elected"],
)
def test_a_profile_that_gives_no_lease_is_reverted(nodes: int, one_way_ms: float, seed: int) -> None:
    with World(nodes=nodes, seed=seed, log="raft") as world:
        world.form()
        if nodes == 4:
            world.choose_witness()
        group = world.make_group("web", {"a": []})
        world.network.delay_ms = (one_way_ms, one_way_ms + 1)
        world.run_for(1_000)

        world.command(FASTER)
        world.run_until(lambda: world.config.timing.profile == "fast", limit_ms=2_000)

        world.run_until(lambda: world.config.timing.profile == "lan", limit_ms=10_000)
        world.settle()
        world.run_until(lambda: world.online_on(group) is not None)


def test_a_partition_during_the_trial_does_not_revert_a_good_profile() -> None:
    with World(nodes=3, seed=1) as world:
        world.form()
        assert world.do(FASTER) is None
        world.run_for(1_500)
        world.partition({"n1", "n2"}, {"n3"})
        world.run_for(2_000)
        world.heal()
        world.run_for(3_000)

        assert (world.config.timing.profile, len(world.members())) == ("fast", 3)
