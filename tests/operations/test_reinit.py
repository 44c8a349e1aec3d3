"""A reinit lasts until the replica is built, and spares the read address."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from clussvc import api
from clussvc.admin.server import AdminServer
from clussvc.api.engine.cluster import Failed
from clussvc.diagnostics.rules.databases.replication import replications
from clussvc.model.states import ResourceState
from clussvc.plugin.replica_admin.operations import rebuild
from clussvc.resources.types.postgresql import requests as postgresql_requests
from tests.operations.fake_databases import DatabaseScenario
from tests.operations.harness import cancel, run_command
from tests.operations.scenarios.postgresql import Reinit
from tests.waiting import wait_until

START = postgresql_requests.reinit("SQL", "NODE3")


class SlowClone(DatabaseScenario):
    """The replica on NODE3 keeps starting while ``is_cloning``."""

    def __init__(self):
        super().__init__()
        self.is_cloning, wanted = True, self.access._wanted

        def state_of(resource):
            config = self.access.config()
            is_rebuilt = self.value("Discard") and config.node_name(config.groups[resource.group].owned) == "NODE3"
            if is_rebuilt and self.is_cloning and resource.persistent_state:
                return ResourceState.ONLINE_PENDING
            return wanted(resource)

        self.access._wanted = state_of

    def run_and_meanwhile(self, action):
        """Run a reinit, and call the action once it has waited for the clone."""
        pending = [action]

        def at_point(driver, is_before):
            if pending and self.value("Discard") and driver.now_s() > 2:
                pending.pop()(driver)

        row = self.finish(self.send(START)["number"], at_point)
        assert not pending
        return row


@pytest.fixture
def world(monkeypatch):
    monkeypatch.setattr(rebuild, "ROUND_MS", 0)
    return SlowClone()


def test_the_database_is_locked_until_the_replica_is_built(world):
    def start_another(_):
        with pytest.raises(Failed) as refused:
            world.send(postgresql_requests.reinit("SQL", "NODE2"))
        assert refused.value.code == "operation-conflict"
        world.is_cloning = False
        world.access.settle()

    assert world.run_and_meanwhile(start_another)["status"] == "succeeded"


def test_a_cancellation_ends_only_the_wait(world):
    row = world.run_and_meanwhile(lambda driver: cancel(world, driver))

    assert (row["status"], row["left_behind"]) == ("cancelled", "")
    assert world.send(api.group.status("SQL Replicas"))[0]["state"] == "Pending"


def test_the_progress_of_the_copy_is_reported(world):
    replica = replications(world.access.config())[0].replicas[2]
    world.access.figures = lambda _: {(replica.node.id, replica.resource.id): {"clone_percent": 42}}

    row = world.run_and_meanwhile(lambda driver: cancel(world, driver))

    assert row["progress"] == "Copying the data to NODE3: 40%..."


def test_the_wait_fails_if_the_replica_is_taken_offline(world):
    instance = world.send(api.group.instance("SQL Replicas", "NODE3"))

    row = world.run_and_meanwhile(lambda _: world.send(api.group.offline(instance)))

    assert row["status"] == "failed"
    assert world.send(api.group.status(instance))[0]["state"] == "Offline"


@pytest.mark.parametrize(("option", "has_failed"), [("--no-wait", False), ("--timeout=1", True)])
def test_the_limit_of_the_command_applies_to_the_clone(world, tmp_path, option, has_failed):
    with ThreadPoolExecutor() as pool, AdminServer(world.access, tmp_path / "s"):
        command = pool.submit(run_command, tmp_path, "postgresql", "reinit", "SQL", "NODE3", "--force", option)
        wait_until(lambda: world.access.config().operations, "the operation has started")
        running = pool.submit(world.access.run_operations)
        try:
            assert bool(command.result(30).exit_code) == has_failed
            assert world.value("Discard") and not running.done()
        finally:
            world.send(api.operation.cancel(1))


@pytest.mark.parametrize(("in_sync", "warns"), [(["NODE2", "NODE3"], False), (["NODE3"], True), (["NODE2"], False)])
def test_the_last_replica_in_sync_gets_a_warning(world, in_sync, warns):
    world.access.report_in_sync("SQL Primary", "NODE1", *in_sync)

    planned = world.send(api.operation.preview(START))

    assert [any("cannot fail over" in text for text in planned[key]) for key in ("warnings", "risks")] == [warns] * 2


def test_the_read_address_moves_before_the_replica_stops():
    world = Reinit()
    assert world.send(api.group.status("SQL Read"))[0]["node"] == "NODE3"

    row = world.run(START)

    assert "SQL Read" in row["lines"][0]
    assert world.send(api.group.status("SQL Read"))[0]["node"] != "NODE3"
