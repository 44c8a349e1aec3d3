"""Compaction of a journal that is short but slow to replay."""

import pytest

from tests.adapters.consensus.raft.world import Recorder


@pytest.mark.parametrize(("command_s", "count", "snapshots"), [(0.001, 20, 0), (0.1, 20, 1), (0.1, 100, 3), (9, 1, 0)])
def test_slow_commands_cause_a_snapshot(make_world, monkeypatch, command_s, count, snapshots):
    world = make_world(1)
    leader = world.lead()
    world.commit(leader, b"a", b"b", b"c")
    before = world.node(leader).statistics().snapshots_written
    apply = Recorder.apply

    def apply_slowly(recorder, index, command):
        world.now_s += command_s
        return apply(recorder, index, command)

    monkeypatch.setattr(Recorder, "apply", apply_slowly)
    for number in range(count):
        world.commit(leader, b"batch %d" % number)
    world.run(3.0)

    assert before + snapshots == world.node(leader).statistics().snapshots_written


def test_a_node_does_not_idle_before_the_snapshot_after_a_burst(make_world):
    """An idle log runs no steps, and only a step compacts."""
    world = make_world(3)
    leader = world.lead()
    world.commit(leader, b"a", b"b", b"c")
    world.run(1.0)
    node = world.node(leader)
    for _ in range(4):
        node._replay_cost.add_command(world.now_s - 0.5, world.now_s)

    def idles():
        node.begin_idling()
        return node.idle_wake_s < float("inf")

    before = node.statistics().snapshots_written
    world.settle(idles)
    assert before + 1 == node.statistics().snapshots_written
