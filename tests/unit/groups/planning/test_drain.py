"""Draining a node and returning its groups, using the real planner and ``apply``."""

from __future__ import annotations

import itertools
from dataclasses import replace

from clussvc.groups.planning.drain import drain, resume
from clussvc.groups.planning.planner import plan
from clussvc.groups.progress import Operation, Stage, of_node
from clussvc.model.facts.resources.details import StopFailed
from clussvc.model.ids import RequestId
from clussvc.model.properties.constants import PARALLEL_TYPE
from clussvc.model.states import MoveCause, ResourceState
from clussvc.state.apply.entry import apply
from clussvc.state.instances import with_instances
from clussvc.state.result import with_resources
from clussvc.state.updates import GroupReleased, MoveGroup, Proposal
from tests.unit.groups.samples import N1, N2, N3, NOW_MS, SQL, cluster, group, resource

NUMBERS = itertools.count(1)
CLUSTER = cluster(
    group("SQL", 1, 1, 3, 2),
    group("WEB", 1),
    group("BOUND", 1),
    group("MAIL", 2),
    resource("APP", "SQL"),
    resource("SITE", "WEB"),
    resource("DISK", "BOUND", possible_owners=(N1,)),
)


def made(config, *updates):
    """Return the configuration after these updates and all releases and plans that follow from them."""
    waiting = list(updates)
    limit = next(NUMBERS) + 200
    while waiting:
        number = next(NUMBERS)
        assert number < limit, "it does not come to rest"
        proposal = Proposal(request=RequestId(f"r{number}"), proposer=N1, at_ms=NOW_MS, update=waiting.pop(0))
        applied = apply(config, proposal)
        assert applied.refusal is None, applied.refusal
        config = applied.config
        if not waiting:
            released = [
                GroupReleased(group=each.id, epoch=each.epoch, node=each.owned, because=each.move.because)
                for each in config.groups.values()
                if each.owned is not None and each.move is not None
            ]
            waiting = [*released, *plan(config, now_ms=NOW_MS).updates]
    return config


def owners(config):
    return {each.name: config.node_name(each.owned) for each in config.groups.values() if each.name != "Cluster Group"}


def test_drain_moves_groups_and_resume_returns_them():
    before = owners(CLUSTER)
    wanted = drain(CLUSTER, CLUSTER.nodes[N1])
    assert [each for each, _ in wanted.stay] == ["BOUND"]
    emptied = made(CLUSTER, wanted.update)
    assert owners(emptied)["SQL"] == "NODE3", "the next preferred owner"
    assert {name for name, node in owners(emptied).items() if node == "NODE1"} == {"BOUND"}
    assert emptied.nodes[N1].paused

    after = made(emptied, resume(emptied, emptied.nodes[N1]))
    assert owners(after) == before
    assert not after.nodes[N1].paused and after.nodes[N1].drained == ()


def test_group_moved_manually_after_a_drain_is_not_returned():
    emptied = made(CLUSTER, drain(CLUSTER, CLUSTER.nodes[N1]).update)
    by_hand = made(emptied, MoveGroup(group=SQL, to=N2, cause=MoveCause.ADMIN, because="an administrator asked for it"))
    after = made(by_hand, resume(by_hand, by_hand.nodes[N1]))
    assert (owners(after)["SQL"], owners(after)["WEB"]) == ("NODE2", "NODE1")


def test_resume_succeeds_before_the_replica_is_in_sync_and_the_primary_returns_later():
    def in_sync(config, *nodes):
        return with_resources(config, [replace(config.resources["APP"], in_step=nodes)])

    config = CLUSTER
    emptied = in_sync(made(config, drain(config, config.nodes[N1]).update), N3)
    resumed = made(emptied, resume(emptied, emptied.nodes[N1]))
    assert (owners(resumed)["SQL"], owners(resumed)["WEB"]) == ("NODE3", "NODE1")

    caught_up = in_sync(resumed, N1, N3)
    after = made(caught_up, *plan(caught_up, now_ms=NOW_MS).updates)
    assert (owners(after)["SQL"], after.nodes[N1].drained) == ("NODE1", ())


def test_a_stop_failure_ends_the_wait_for_a_drain():
    config = cluster(group("SQL", 1), resource("APP", "SQL"))
    update = drain(config, config.nodes[N1]).update
    config = apply(config, Proposal(request=RequestId("drain"), proposer=N1, at_ms=NOW_MS, update=update)).config
    assert of_node(config, "NODE1", config.nodes[N1], Operation.NODE_DRAIN).stage is Stage.PENDING

    stuck = replace(config.resources["APP"], state=ResourceState.FAILED, detail=StopFailed(failure="it is busy"))
    assert (
        of_node(with_resources(config, [stuck]), "NODE1", config.nodes[N1], Operation.NODE_DRAIN).stage is Stage.FAILED
    )


def test_a_read_address_returns_only_when_the_replica_on_its_node_is_online():
    """The address would be offline for as long as the replica of a rebooted node needs to start."""
    database = {"private": {"Folder": "/srv/sql"}}
    config = cluster(
        group("Replicas", None, group_type=PARALLEL_TYPE),
        resource("Replica", "Replicas", type="PostgreSQL Copy", **database),
        group("Read", 1),
        resource("Reader", "Read", type="PostgreSQL Reader", **database),
    )
    config = with_instances(config)[0]
    config = made(config, *plan(config, now_ms=NOW_MS).updates)
    config = made(config, drain(config, config.nodes[N1]).update)

    def with_replicas_on(*nodes):
        replicas = [one for one in config.resources.values() if one.instance_of is not None]
        running = [replica for replica in replicas if config.groups[replica.group].owned in nodes]
        return with_resources(config, [replace(replica, state=ResourceState.ONLINE) for replica in running])

    config = with_replicas_on(N2, N3)
    config = made(config, resume(config, config.nodes[N1]))
    assert "NODE1" != config.node_name(config.group_named("Read").owned)

    config = with_replicas_on(N1)
    config = made(config, *plan(config, now_ms=NOW_MS).updates)
    assert "NODE1" == config.node_name(config.group_named("Read").owned)
