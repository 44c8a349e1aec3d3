"""The comparison of replicas over arbitrary histories, with reports that arrive in any order."""

import random
from types import SimpleNamespace

import pytest

from clussvc.model.resources.switchover import DataReport
from clussvc.monitor.calls.data_reporter import survey_data
from clussvc.state.replication.comparison import compare


def replica(history):
    """A history is a text with one letter for each commit."""
    return SimpleNamespace(
        hasten_replay=lambda: None, replication_position=lambda: history, has_position=history.startswith
    )


@pytest.mark.parametrize("seed", range(60))
def test_a_node_is_promoted_if_and_only_if_it_has_every_commit(seed):
    draw = random.Random(seed)
    histories = {node: "".join(draw.choices("aaab", k=draw.randint(0, 3))) for node in "ABCD"}
    complete = {node for node, own in histories.items() if all(map(own.startswith, histories.values()))}
    reports, positions = {}, ()

    for node in (*draw.choices("ABCD", k=8), *"ABCDABCD"):
        view = SimpleNamespace(compared_positions=positions)
        reports[node] = survey_data(replica(histories[node]), view) if histories[node] else DataReport(is_empty=True)
        comparison = compare(reports, {other: "is down" for other in histories if other not in reports})
        positions = tuple(comparison.positions.values())
        promoted = {candidate for candidate in histories if not comparison.delay(candidate)}
        assert promoted <= complete

    assert complete == promoted
