"""The messages and syncs that one command costs, and the durability of a leader that sends before it syncs."""

from __future__ import annotations

import pytest

from clussvc.consensus.raft import wire
from clussvc.consensus.raft.protocol.commit_delay import ANNOUNCE_GAP_S, BURST_COMMITS, DELAY_S
from clussvc.consensus.raft.values import OutcomeKind
from tests.adapters.consensus.raft.conftest import MakeWorld


def test_the_leader_syncs_while_its_entry_travels(make_world: MakeWorld) -> None:
    """Each follower replies once, after its own sync. The news of the commit is not answered."""
    world = make_world(3)
    world.network.delay_s = (0.0001, 0.0001)
    leader = world.lead()
    world.run(1.0)
    world.commit(leader, b"restarts the heartbeat timer")
    world.run(world.settings.heartbeat_s / 2)
    before = {node: machine.disk.syncs for node, machine in world.machines.items()}
    seen = []

    def tap(sender: int, receiver: int, frame: bytes) -> bool:
        message = wire.decode(frame)
        kind = "reply" if isinstance(message, wire.AppendReply) else "entry" if message.entries else "commit"
        seen.append((kind, world.machines[sender].disk.syncs - before[sender]))
        return True

    world.tap = tap
    world.commit(leader, b"x")
    world.run(world.settings.heartbeat_s / 2)

    assert seen == [("entry", 0)] * 2 + [("reply", 1)] * 2 + [("commit", 1)] * 2


def test_in_a_burst_the_next_entry_carries_the_news_of_the_commit(make_world: MakeWorld) -> None:
    """The followers learn of the last commit without waiting for a heartbeat."""
    world = make_world(3)
    world.network.delay_s = (0.0001, 0.0001)
    leader = world.lead()
    for number in range(BURST_COMMITS + 2):
        world.commit(leader, b"before %d" % number)
    sent = []

    def tap(sender: int, receiver: int, frame: bytes) -> bool:
        if sender == leader:
            sent.append(len(wire.decode(frame).entries))
        return True

    world.tap = tap
    for number in range(5):
        world.commit(leader, b"%d" % number)
    world.run(2 * DELAY_S)

    assert sent == [1] * 10 + [0] * 2
    assert all(b"4" in world.history(node) for node in world.machines)


def test_in_a_burst_the_followers_apply_several_entries_at_once(make_world: MakeWorld) -> None:
    """They never lag for long, and a follower's own command is not delayed."""
    world = make_world(3)
    world.network.delay_s = (0.0001, 0.0001)
    leader = world.lead()
    follower = next(node for node in world.machines if node != leader)
    lags = []
    for number in range(3 * BURST_COMMITS):
        world.commit(leader, b"%d" % number)
        world.run(ANNOUNCE_GAP_S / 5)
        lags.append(len(world.history(leader)) - len(world.history(follower)))

    assert max(lags[: BURST_COMMITS // 2]) == 0
    assert 3 <= max(lags) <= 6

    world.propose(follower, b"forwarded")
    world.run(DELAY_S / 5)
    assert b"forwarded" in world.history(follower)


@pytest.mark.parametrize("operations", [0, 1], ids=["write", "sync"])
def test_an_entry_that_the_leader_failed_to_sync_is_not_acknowledged(make_world: MakeWorld, operations: int) -> None:
    """The followers have it, so it is committed later, and the former leader gets it back from them."""
    world = make_world(3)
    leader = world.lead()
    world.run(1.0)
    world.machines[leader].disk.operations_left = operations
    world.propose(leader, b"x")
    world.settle(lambda: world.machines[leader].node is None)
    assert world.outcomes[b"x"].kind is OutcomeKind.UNKNOWN

    world.lead()
    world.boot(leader)
    world.converge()
    assert world.history(leader).count(b"x") == 1
