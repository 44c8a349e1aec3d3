"""The order in which a shutdown of the cluster stops a replicated service."""

from clussvc.groups.owner.handover import outlasts_primary, shutdown_moves
from clussvc.state.updates import GroupReleased, StopNode
from tests.unit.groups.test_promotion import world_of


def waiting_replicas(config):
    return [group.owned for group in config.instances_of("COPIES") if outlasts_primary(config, group)]


def test_replicas_outlast_their_primary_only_in_a_shutdown():
    world = world_of({"NODE1": 9, "NODE2": 5, "NODE3": 1})
    world.do(StopNode(node=3))
    assert waiting_replicas(world.config) == []

    world.do(StopNode(node=2))
    assert waiting_replicas(world.config) == [2, 3]

    for move in list(shutdown_moves(world.config)):
        world.do(move)
    assert waiting_replicas(world.config) == [1, 2, 3]

    world.do(GroupReleased(group="MAIN", node=1, epoch=1, because="test"))
    assert waiting_replicas(world.config) == []
