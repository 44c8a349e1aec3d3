"""The estimate of a replica's replay backlog."""

import pytest

from clussvc.state.replication.backlog import Backlogs

MB = 1_000_000


@pytest.mark.parametrize(
    ("positions", "expected_ms"),
    [
        pytest.param([(s * MB + 9_000, s * MB) for s in range(6)], 0, id="keeps up"),
        pytest.param([(3 * s * MB, s * MB) for s in range(6)], 10_000, id="a third as fast"),
        pytest.param([(s * MB, 0) for s in range(6)], 4_000, id="stands still"),
        pytest.param([(MB + 4_000, MB)] * 6, 0, id="half a record"),
        pytest.param([(3 * MB, min(s, 3) * MB) for s in range(6)], 0, id="has caught up"),
    ],
)
def test_the_backlog_is_the_time_to_replay_it(positions, expected_ms):
    backlogs = Backlogs()
    for second, position in enumerate(positions):
        backlogs.sample({"N2": position}, 1_000 * second)

    assert backlogs.of("N2") == expected_ms
    backlogs.sample({}, 9_000)
    assert backlogs.of("N2") == 0
