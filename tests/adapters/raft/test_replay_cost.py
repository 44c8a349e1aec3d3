"""Compaction of a journal that is short but slow to replay."""

import pytest

from tests.adapters.raft.world import Recorder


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
