"""A whole Raft journal of each real release leads to exactly the database and the events that the release stored."""

from __future__ import annotations

import contextlib

import pytest

from clussvc.consensus.database.store import SqliteConfigStore
from clussvc.consensus.raft.persistence.stored_log import read_stored_log
from clussvc.migrations.configuration.replay import apply_stored
from clussvc.migrations.configuration.upgrade import upgrade
from clussvc.model.levels import LEVEL_MIN
from clussvc.model.operations import running
from clussvc.model.records import RECORDS_PER_ENTRY_MAX
from clussvc.resources.catalogue import built_in_declarations
from clussvc.system import codec
from tests.stored_data.cases import all_cases, case_named
from tests.stored_data.comparison import config_differences
from tests.stored_data.machine import node_file
from tests.stored_data.simulated.test_replay import differences, without_wording

CASES = [
    case
    for case in all_cases()
    if not case.run.endswith("disk") and case.moment in ("crash", "finished-crash") and case.has_whole_log
]


@pytest.mark.parametrize("case", CASES, ids=lambda case: case.name)
def test_the_replay_equals_the_database(case, tmp_path):
    case.unpack(tmp_path)
    file = node_file(tmp_path, case.up_to_date[0])
    with contextlib.closing(SqliteConfigStore(file.database)) as store:
        (saved_index, saved), history = store.load(), store.history(after=0, limit=1_000)
    directory = file.log_directory(saved.quorum.generation)
    commands = read_stored_log(directory, cluster_id=file.cluster_id, node_id=file.node_id).commands

    config, events = None, []
    for index, command in enumerate(commands[:saved_index], start=1):
        applied = apply_stored(config, codec.decode_proposal(command))
        config = applied.config
        events += enumerate(applied.records, start=index * RECORDS_PER_ENTRY_MAX)

    assert differences(without_wording(saved), without_wording(config)) == []
    assert identities(events) == identities((entry.cursor, entry.record) for entry in history)
    if config.level < LEVEL_MIN:
        assert config_differences(case, upgrade(config, built_in_declarations()).config) == []


def test_a_running_deployment_of_0_4_0_is_abandoned(tmp_path):
    case_named("0.4.0/raft-operation").unpack(tmp_path)
    with contextlib.closing(SqliteConfigStore(node_file(tmp_path, 1).database)) as store:
        saved = store.load()[1]

    config = upgrade(saved, built_in_declarations()).config

    assert [operation.kind for operation in running(saved.operations)] != [] == running(config.operations)
    assert "WORKERS" in config.operations[-1].progress.left_behind


def identities(events):
    return [(cursor, record.name, record.object, record.number) for cursor, record in events]
