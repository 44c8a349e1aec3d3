"""The WAL history of a replicated database is not trusted after forced quorum."""

# ruff: noqa: F811 -- fixtures are imported

from __future__ import annotations

from dataclasses import replace

from clussvc.consensus.state_machine import ReplicatedState
from clussvc.model.resources.replicas import WalHistory
from clussvc.model.states import ResourceState
from clussvc.state.apply.quorum.forced_quorum import with_forced_quorum
from clussvc.state.apply.replicas.outdated_history import TIMELINE_LEAP, with_report
from clussvc.state.updates import ForcePrimary
from clussvc.system.codec import decode_config, encode_config
from tests.unit.state.apply.test_sync_set import world  # noqa: F401  # noqa: F401
from tests.unit.state.apply.test_wal_position import (  # noqa: F401
    AT,
    put,
    recorded,
)
from tests.unit.state.world import APP, N1

ALL = ("NODE1", "NODE2", "NODE3")


def test_a_forced_start_awaits_all_nodes_until_an_administrator_chooses(recorded):
    put(recorded, ResourceState.ONLINE_PENDING, wanted=True)
    recorded.config = with_forced_quorum(recorded.config, voters=frozenset({N1}), generation=9)
    history = recorded.resource(APP).history
    assert ALL == history.awaited and history.forced_start
    assert recorded.config == decode_config(encode_config(recorded.config))

    recorded.do(ForcePrimary(resource=APP, node=N1))
    assert WalHistory(allotted=3 + TIMELINE_LEAP, started=3, forced=True) == recorded.resource(APP).history


def test_a_reset_of_the_quorum_disk_awaits_all_nodes(recorded):
    image = ReplicatedState(lambda event: None, recorded.config).snapshot_for_reset()
    assert ALL == decode_config(image).resources[APP].history.awaited


def test_the_position_rises_to_the_newest_report_of_the_same_database():
    history, newest = WalHistory(position=AT, allotted=3, started=3, awaited=ALL), replace(AT, timeline=5)
    for node, end in zip(ALL, (newest, replace(AT, offset=9_000), replace(AT, system="1", timeline=8)), strict=True):
        history = with_report(history, node, end)
    assert WalHistory(position=newest, allotted=5, started=5) == history
    assert history == with_report(history, "NODE1", replace(AT, timeline=6))
