"""The record of a replicated database is not trusted after a forced start."""

# ruff: noqa: F811 -- fixtures are imported

from __future__ import annotations

from dataclasses import replace

from clussvc.codec import decode_config, encode_config
from clussvc.global_update.apply_force import forced
from clussvc.global_update.outdated_copies import TIMELINE_LEAP, with_report
from clussvc.global_update.update import ForceLeader
from clussvc.model.copies import History
from clussvc.model.states import ResourceState
from clussvc.replication.state import ReplicatedState
from tests.unit.global_update.test_copies import world  # noqa: F401
from tests.unit.global_update.test_recorded_position import AT, put, recorded  # noqa: F401
from tests.unit.global_update.world import APP, N1, N2

ALL = ("NODE1", "NODE2", "NODE3")


def test_a_forced_start_awaits_all_nodes_until_an_administrator_chooses(recorded):
    put(recorded, ResourceState.ONLINE_PENDING, wanted=True)
    recorded.config = forced(recorded.config, voters=frozenset({N1}), generation=9)
    history = recorded.resource(APP).history
    assert ALL == history.awaited and history.forced_start
    assert recorded.config == decode_config(encode_config(recorded.config))

    recorded.do(ForceLeader(resource=APP, node=N1))
    assert History(allotted=3 + TIMELINE_LEAP, started=3) == recorded.resource(APP).history


def test_a_reset_of_the_quorum_disk_awaits_all_nodes(recorded):
    image = ReplicatedState(lambda event: None, recorded.config).snapshot_for_reset()
    assert ALL == decode_config(image).resources[APP].history.awaited


def test_the_position_rises_to_the_newest_report_of_the_same_database():
    history, newest = History(position=AT, allotted=3, started=3, awaited=ALL), replace(AT, timeline=5)
    for node, end in zip(ALL, (newest, replace(AT, offset=9_000), replace(AT, system="1", timeline=8)), strict=True):
        history = with_report(history, node, end)
    assert History(position=newest, allotted=5, started=5) == history
    assert history == with_report(history, "NODE1", replace(AT, timeline=6))


def test_at_level_1_a_listed_replica_is_out_of_step_if_the_primary_is_missing(world):
    assert (N1,) == forced(world.config, voters=frozenset({N2}), generation=9).resources[APP].in_step
    assert (N1, N2) == forced(world.config, voters=frozenset({N1}), generation=9).resources[APP].in_step
