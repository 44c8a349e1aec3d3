"""The order of a rolling restart, and what it knows about a replica that has stayed in the synchronous set."""

from __future__ import annotations

from dataclasses import replace

import pytest

from clussvc.groups.planning.rolling_restart import restart_steps
from clussvc.model.facts.replicas.statuses import NotCaughtUp, NotStreaming, ReplicaLag, Streaming
from clussvc.model.resources.replicas import ReplicaStatus
from clussvc.model.states import ResourceState
from clussvc.state.result import with_resources
from tests.unit.groups.test_promotion import world_of


@pytest.mark.parametrize(
    ("status", "connected"),
    [
        (ReplicaLag(connection=Streaming(timeline=4)), True),
        (ReplicaLag(connection=NotStreaming(), lag_bytes=8), False),
        (NotCaughtUp(), False),
    ],
)
def test_a_replica_is_connected_only_if_the_current_primary_reports_it(status: str, connected: bool) -> None:
    config = world_of({}).config
    standings = (ReplicaStatus(node="NODE2", fitness=1, words=status),)
    config = with_resources(config, [replace(config.resources["LEAD"], in_step=(1, 2), standings=standings)])

    step = next(each for each in restart_steps(config, config.groups["COPIES"]) if each.node == "NODE2")

    assert (True, connected) == (step.in_sync, step.connected)


def test_a_failed_instance_restarts_before_the_working_ones() -> None:
    config = world_of({}).config
    before = restart_steps(config, config.groups["COPIES"])
    (replica,) = config.resources_of(config.group_named(before[1].group).id)
    config = with_resources(config, [replace(replica, state=ResourceState.FAILED)])

    steps = restart_steps(config, config.groups["COPIES"])

    assert [(before[1].node, False), (before[0].node, True)] == [(each.node, each.online) for each in steps[:2]]
