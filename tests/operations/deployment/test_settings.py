"""Deployments of PostgreSQL settings that a reload does not apply."""

from clussvc import api
from clussvc.api.support.arguments import assigned
from clussvc.model.resources.config_check import Remark
from clussvc.state.updates import Batch, RestartResources
from tests.operations.scenarios.rolling_restart import Replicas

REPLICAS = ["SQL Replica#2", "SQL Replica#3", "SQL Replica#1"]


class Database(Replicas):
    """The checker makes the remark ``forward`` on new settings, and ``back`` on the previous ones."""

    def __init__(self, forward, back=Remark.RELOADS):
        super().__init__()
        self.access.check_config = lambda check, node: [(forward if check.values["Settings"] else back).encode("x")]
        self.access.executed.clear()

    def deploy(self, at_point=lambda driver, is_before: None):
        start = api.deployment.set_properties("SQL Replica", [], [assigned("Settings", "x=1")], 0)
        return self.finish(self.send(start)["number"], at_point)

    @property
    def restarts(self):
        updates = [update for update, _ in self.access.executed]
        parts = [part for update in updates for part in (update.updates if isinstance(update, Batch) else [update])]
        resources = self.access.config().resources
        return [resources[part.resource].name for part in parts if isinstance(part, RestartResources)]

    @property
    def primary_node(self):
        return self.send(api.group.status("SQL"))[0]["node"]


def test_a_setting_that_is_reloaded_restarts_nothing():
    world = Database(Remark.RELOADS)

    assert world.deploy()["status"] == "succeeded"
    assert (world.restarts, world.primary_node) == ([], "NODE1")


def test_the_primary_switches_over_after_the_other_replicas_have_restarted_and_before_its_own():
    world = Database(Remark.SERVER_RESTART)
    seen = {}

    row = world.deploy(lambda driver, is_before: seen.setdefault(world.primary_node, world.restarts))

    assert row["status"] == "succeeded"
    assert world.restarts == REPLICAS
    assert [*seen.values()] == [[], REPLICAS[:2]]


def test_a_lower_limit_restarts_the_primary_on_its_node_and_then_the_other_replicas():
    world = Database(Remark.LOWERED)

    assert world.deploy()["status"] == "succeeded"
    assert (world.restarts, world.primary_node) == (["SQL Primary", *REPLICAS[:2]], "NODE1")


def test_the_revert_of_a_raised_limit_lowers_it_on_the_new_primary_first():
    world = Database(Remark.SERVER_RESTART, back=Remark.LOWERED)
    cancelled = []

    def cancel_after_the_switchover(driver, is_before):
        if world.restarts == REPLICAS and not cancelled:
            cancelled.append(world.send(api.operation.cancel(world.access.config().operations[-1].number)))

    assert world.deploy(cancel_after_the_switchover)["status"] == "cancelled"
    primary, *standbys = world.restarts[3:]
    assert primary == "SQL Primary"
    assert sorted(standbys) == [name for name in sorted(REPLICAS) if name[-1] != world.primary_node[-1]]
