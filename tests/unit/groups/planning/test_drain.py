"""Draining a node and returning its groups, using the real planner and ``apply``."""

from __future__ import annotations

import itertools
from dataclasses import replace

from clussvc.global_update.apply.entry import apply
from clussvc.global_update.updates import GroupReleased, MoveGroup, Proposal
from clussvc.groups.planning.drain import drain, resume
from clussvc.groups.planning.planner import plan
from clussvc.model.ids import RequestId
from clussvc.model.states import MoveCause
from tests.unit.groups.samples import N1, N2, N3, NOW_MS, SQL, cluster, group, resource

NUMBERS = itertools.count(1)
CLUSTER = replace(
    cluster(
        group("SQL", 1, 1, 3, 2),
        group("WEB", 1),
        group("BOUND", 1),
        group("MAIL", 2),
        resource("APP", "SQL"),
        resource("SITE", "WEB"),
        resource("DISK", "BOUND", possible_owners=(N1,)),
    ),
    level=1,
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


def test_drain_at_level_0_moves_groups_without_recording_them():
    old = replace(CLUSTER, level=0)
    emptied = made(old, drain(old, old.nodes[N1]).update)
    assert owners(emptied)["SQL"] == "NODE3" and emptied.nodes[N1].drained == ()
    assert N3 in emptied.nodes
