"""Conclusions drawn from the nodes' service logs."""

import re

import pytest

from clussvc.diagnostics.history.past import describe_node_loss
from clussvc.diagnostics.history.patterns import diagnose
from clussvc.model.service_log.lines import LogLine


def line(second, event, rest="because=why", node="A"):
    return LogLine(at_ms=1_000 * second, node=node, level="warning", event=event, rest=rest)


@pytest.mark.parametrize(
    ("log", "truth"),
    [
        ([line(99, "node.releasing"), line(99, "fence.self", 'because="DB hangs"')], "self-fenced at .*: DB hangs"),
        ([line(130, "node.releasing")], "did not crash; it was stalled"),
        (
            [line(80, "fence.self"), line(90, "node.admitted"), line(200, "service.started", "machine_up_ms=9000")],
            "rebooted",
        ),
        (
            [line(101, "service.started", "machine_up_ms=99000"), line(102, "node.admitted"), line(300, "fence.self")],
            "kept running",
        ),
        ([], "has no entries"),
    ],
    ids=["reset", "paused", "an earlier reset is not blamed", "nor a later one", "no entries"],
)
def test_the_cause_of_a_node_loss_at_second_100(log, truth):
    assert re.search(truth, describe_node_loss("A", 100_000, log))


def test_simultaneous_lease_losses_suggest_a_common_cause():
    assert list(diagnose([], [line(1, "node.releasing"), line(900, "node.releasing", node="B")])) == []
    (found,) = diagnose([], [line(1, "node.releasing"), line(1, "node.releasing", node="B")])
    assert "A and B lost their leases at the same moment" in found.sentence
    (found,) = diagnose([], [line(1, "node.releasing", node=each) for each in "ABC"])
    assert "A, B and C lost" in found.sentence
