"""A rolling restart stops at an instance that comes online and then fails."""

import pytest

from clussvc import api
from clussvc.state.updates import ReportStates, ResourceFailure
from tests.operations.scenarios.rolling_restart import JointFarm, ParallelGroup


def run_with_failure(world, start, resource, *, recovers):
    """Run an operation in which a resource fails at the first pause, and return its row."""
    access, failed = world.access, []

    def at_point(driver, is_before):
        if driver.now_s() and not failed:
            failed.append(access.config().resource_named(resource))
            node = access.config().nodes[access.config().groups[failed[0].group].owned]
            failure = ResourceFailure(resource=failed[0].id, detail="the process ended with exit status 1")
            access.failing = set() if recovers else {resource}
            access.execute(ReportStates(node=node.id, incarnation=node.incarnation, lines=(), failures=(failure,)))

    return world.finish(world.send(start)["number"], at_point)


@pytest.mark.parametrize("recovers", [False, True])
@pytest.mark.parametrize("start", [api.group.rolling_restart("WEB"), api.resource.rolling_restart("App")])
def test_the_other_instances_are_left_alone(start, recovers):
    row = run_with_failure(ParallelGroup(), start, "App#1", recovers=recovers)

    assert (row["status"], row["steps_done"]) == ("failed", 0)
    assert "exit status 1" in row["error"]["message"]
    assert not any("#2" in line for line in row["lines"])


def test_a_joint_restart_fails_too():
    world = JointFarm()

    row = run_with_failure(world, world.start(), "FARM#2", recovers=True)

    assert "exit status 1" in row["error"]["message"]
