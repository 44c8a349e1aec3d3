"""The next steps for replicated services. The synchronous set follows the product's rules on simulated servers."""

from __future__ import annotations

import pytest

from clussvc.model.facts.replicas.statuses import NotStreaming
from clussvc.model.facts.resources.details import RestartPending
from clussvc.model.monitor_messages import RESTART_PENDING_KEY
from clussvc.model.resources.replicas import ReplicaStatus
from clussvc.state.updates import ReportReplicaStatus
from tests.cli.next_steps.user import APP, covers
from tests.simulation.components.replicas import SimDatabase

pytestmark = pytest.mark.suite("simulation")

PRIMARY = f"{APP} Primary"


class Database(SimDatabase):
    """A replica replicates while its resource runs. One that hangs does not, until it has been restarted."""

    def __init__(self, world):
        self.hanging = set()
        super().__init__(world, world.resource(PRIMARY), seed=1)
        self.faults_enabled = False
        world.behaviour.start_ms = (300, 300)

    def _standbys(self, node):
        return [standby for standby in super()._standbys(node) if self._replicates(standby)]

    def _replicates(self, node):
        replicas = {self._world.resource(f"{APP} Replica#{number}") for number in (1, 2, 3)}
        if not any(replicas & monitor.online() for monitor in self._world.nodes[node].monitors.values()):
            self.hanging.discard(node)
            return False
        return node not in self.hanging


@pytest.fixture(autouse=True)
def database(user):
    user.run("cluster group create {app} --node n1 --template postgresql-ha address=10.0.0.50/24 folder=/srv/db")
    user.run("cluster group start {app} --on n1")
    database = Database(user.world)
    user.world.run_until(lambda: len(user.world.config.resource_named(PRIMARY).in_step) == 3)
    return database


def stop_replicas(user, *nodes):
    user.run(*(f"cluster group stop '{{app}} Replicas' --node {node} --force" for node in nodes))


@covers("no-sync-replica", "replication-degraded")
def test_stopped_replicas(user):
    stop_replicas(user, "n2", "n3")
    user.fix("no-sync-replica", patience_ms=5_000)
    user.fix("replication-degraded", patience_ms=5_000)


@covers("replica-out-of-sync")
def test_a_hanging_replica(user, database):
    database.hanging.add(3)
    user.fix("replica-out-of-sync", patience_ms=5_000)


@covers("replica-not-streaming")
def test_a_hanging_replica_that_need_not_be_in_sync(user, database):
    def report():
        status = ReplicaStatus(node="n3", fitness=1, words=NotStreaming() if database.hanging else "streams")
        user.world.command(ReportReplicaStatus(resource=user.world.resource(PRIMARY), node=1, standings=(status,)))
        user.world.scheduler.later(500, report)

    user.run("cluster replica configure-node {app} n3 --never-synchronous", exits=(7,))  # It ends strict mode.
    user.run("cluster replica configure-node {app} n3 --never-synchronous --force")
    database.hanging.add(3)
    report()
    user.fix("replica-not-streaming")


def test_a_lost_primary_without_a_replica_in_sync(user, database):
    user.access.here = "n2"
    database.hanging |= {2, 3}
    user.wait()
    user.world.crash("n1")
    database.acknowledged.clear()  # The advice accepts their loss.
    user.view = "cluster status {app}"
    user.fix("no-owner", "cluster resource promote", NODE="n2", confirms=True)
    assert user.online_on() == "n2"


@covers("primary-address-mismatch", "primary-address-pending")
def test_a_changed_address(user):
    user.run("cluster resource set '{app} IP' Address=10.0.0.51 --force")
    user.run("cluster resource set '{app} Replica' LeaderAddress=10.0.0.52 --force")
    user.access.warn(f"{APP} IP", RESTART_PENDING_KEY, RestartPending(properties=("Address",)))
    user.fix("primary-address-mismatch")
    user.fix("primary-address-pending")


@covers("backups-untested")
def test_backups_without_restore_tests(user):
    user.run("cluster resource set '{app} Replica' BackupStanza=app BackupOptions=repo1-path=/srv/backups")
    user.view = "cluster validate"
    user.fix("backups-untested")


@covers("backups-unencrypted")
def test_backups_that_are_unencrypted_by_omission(user):
    user.run("cluster resource set '{app} Replica' BackupStanza=app BackupOptions=repo1-path=/srv/backups")
    user.view = "cluster validate"
    assert user.suggestion("backups-unencrypted", "cluster ", None).endswith("--unencrypted")

    user.run("cluster resource set '{app} Replica' BackupOptions.repo1-cipher-type=none")
    assert not user.steps("backups-unencrypted", None)
