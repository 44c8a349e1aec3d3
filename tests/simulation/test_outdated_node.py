"""A node whose release does not support the functional level of the cluster."""

import pytest

from tests.simulation.test_node_health import online
from tests.simulation.world import World

pytestmark = pytest.mark.suite("unit")


@pytest.mark.parametrize("down_ms", [0, 5_000], ids=["restarted", "returns later"])
def test_a_downgraded_node_stays_out_until_it_is_upgraded(down_ms):
    with World(nodes=3) as world:
        world.form()
        group, node = online(world, "n3"), world.node("n3").id
        world.crash("n3")
        world.run_for(down_ms)
        world.older.add(node)
        world.start("n3")
        world.run_for(15_000)

        assert not world.config.nodes[node].up
        assert world.online_on(group) in ("n1", "n2")
        messages = [entry.record.message for entry in world.status.events]
        assert 1 == sum("n3 cannot join" in message for message in messages)

        world.crash("n3")
        world.older.clear()
        world.start("n3")
        world.run_until(lambda: "n3" in world.members())
