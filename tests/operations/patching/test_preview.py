"""The preview of a patch run lists the moves that the run makes."""

import pytest

from clussvc import api
from clussvc.model.resources.clone_state import member_attribute
from clussvc.model.resources.switchover import ReplicaReport, encode_record
from clussvc.state.updates import SetNodeAttributes
from tests.operations.test_patching import FAILED, SHORT, Patching, moves


def report_replication(world, node, problem):
    config = world.access.config()
    values = {member_attribute(config.resource_named("SQL Primary").id): encode_record(ReplicaReport(problem=problem))}
    update = SetNodeAttributes(node=config.node_named(node).id, values=values, transient=True)
    assert world.access.execute(update) is None


@pytest.mark.parametrize("last_problem", ["", "it is shutting down"])
def test_a_continued_run_switches_over_to_the_replica_that_it_brings_back(last_problem):
    world = Patching()
    world.machines.replies["NODE2", "update"] = FAILED
    assert "failed" == world.patch()["status"]
    world.machines.replies.clear()
    world.set_in_sync("NODE1", "NODE3")
    report_replication(world, "NODE2", last_problem)
    world.send(api.node.pause("NODE3"))
    start = api.patch.run_with(SHORT, force=True, continues=1)

    preview = world.send(api.operation.preview(start))["details"]
    world.set_in_sync("NODE1", "NODE2", "NODE3")
    report_replication(world, "NODE2", "")
    world.finish(world.send(start)["number"])

    report = world.send(api.patch.report())
    assert [("SQL", "NODE1", "NODE2")] == moves(report["nodes"])
    assert (moves(report["nodes"]), report["groups"]) == (moves(preview["nodes"]), preview["groups"])
