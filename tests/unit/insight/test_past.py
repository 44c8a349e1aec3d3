"""What is concluded from the logs of nodes."""

import re

import pytest

from clussvc.insight.past import fate_of
from clussvc.insight.patterns import diagnose
from clussvc.model.log_lines import LogLine


def line(second, event, rest="because=why", node="A"):
    return LogLine(at_ms=1_000 * second, node=node, level="info", event=event, rest=rest)


@pytest.mark.parametrize(
    ("log", "truth"),
    [
        ([line(99, "node.releasing"), line(99, "fence.self", 'because="DB hangs"')], "end itself at .*: DB hangs"),
        ([line(130, "node.releasing")], "not dead; it stood still"),
        (
            [line(80, "fence.self"), line(90, "node.admitted"), line(200, "service.started", "machine_up_ms=9000")],
            "anew",
        ),
        (
            [line(101, "service.started", "machine_up_ms=99000"), line(102, "node.admitted"), line(300, "fence.self")],
            "ran on",
        ),
        ([], "says nothing"),
    ],
    ids=["reset", "paused", "an earlier reset is not blamed", "nor a later one", "no word"],
)
def test_the_fate_of_a_node_that_was_lost_in_second_100(log, truth):
    assert re.search(truth, fate_of("A", 100_000, log))


def test_nodes_that_suffer_together_share_a_cause():
    assert list(diagnose([], [line(1, "node.releasing"), line(900, "node.releasing", node="B")])) == []
    (found,) = diagnose([], [line(1, "node.releasing"), line(1, "node.releasing", node="B")])
    assert "A and B lost their leases at the same moment" in found.text
