"""Which report dates the loss of a node, from histories of a few events. Times are in seconds."""

from dataclasses import replace

import pytest

from clussvc.migrations.history.losses import find_onsets
from tests.unit.migrations.history.events import (
    history,
    with_times,
)

RESET = "it lost power or was reset"
SILENT = (200, "node.down", "A", "no heartbeat for 1000 ms")


def began_ms(entries):
    """Return when the loss of A that was recorded at 200 s began."""
    (loss,) = (each for each in entries if (each.at_ms, each.record.object) == (200_000, "A"))
    return loss.at_ms - find_onsets(entries)[loss.cursor].earlier_ms


def cluster_outage(from_s, until_s):
    """Return the events with which B reports a power loss of the whole cluster."""
    because = with_times(RESET, 1_000 * (until_s - from_s), 5_000)
    return [
        (until_s, "node.up", "B"),
        (until_s, "node.outage", "B", because),
        (until_s, "cluster.outage", "X", because, "B"),
    ]


@pytest.mark.parametrize(
    "sign_of_life", [(106, "resource.online", "App"), (106, "node.outage", "A", with_times(RESET, 1_000, 0))]
)
def test_a_cluster_outage_does_not_date_the_loss_of_a_node_that_ran_after_it(sign_of_life):
    assert began_ms(history((101, "node.up", "A"), *cluster_outage(100, 105), sign_of_life, SILENT)) == 199_000


def test_a_cluster_outage_does_not_date_the_loss_of_a_node_whose_admission_ended_it():
    assert began_ms(history((104, "node.up", "A"), *cluster_outage(100, 105), SILENT)) == 199_000


def test_a_cluster_outage_dates_the_loss_of_a_node_that_was_admitted_as_it_began():
    events = [(101, "node.up", "A"), (102, "resource.online", "App"), *cluster_outage(100, 198), SILENT]
    assert began_ms(history(*events)) == 100_000


def test_a_node_that_learns_late_of_its_admission_does_not_backdate_its_outage():
    """The admission is proposed at 201 s, and quorum is lost until B returns."""
    report = (300, "node.outage", "A", with_times("quorum was lost", 101_000, 0))
    assert began_ms(history(SILENT, (201, "node.up", "A"), (300, "node.up", "B"), report)) == 199_000


@pytest.mark.parametrize("offset_ms", [-3_600_000, 3_600_000])
def test_the_clock_of_the_reporting_node_has_no_effect(offset_ms):
    *entries, report = history((200, "node.up", "A"), (200, "node.outage", "A", with_times(RESET, 50_000, 0)))
    assert began_ms([*entries, replace(report, at_ms=report.at_ms + offset_ms)]) == 150_000


@pytest.mark.parametrize(("reporters", "expected_ms"), [("AB", (10_000, 0)), ("A", (50_000, 40_000))])
def test_an_admission_that_commits_late_does_not_backdate_the_outage(reporters, expected_ms):
    """The power fails at 190 s. Without a second report, the clock of A may be 40 s ahead instead."""
    reports = [(240, "node.outage", node, with_times(RESET, 50_000, 0)) for node in reporters]
    entries = history((200, "node.up", "A"), (200, "node.up", "B"), *reports)
    onset = find_onsets(entries)[next(entry.cursor for entry in entries if entry.at_ms == 200_000)]
    assert expected_ms == (onset.earlier_ms, onset.uncertainty_ms)


# A is readmitted at 200 s, loses power before it can report the outage that has ended, and is readmitted again.
READMITTED_TWICE = [(200, "node.up", "B"), (200, "node.up", "A"), (201, "node.up", "B"), (201, "node.up", "A")]


def reports(node, duration_ms, uncertainty_ms):
    because = with_times(RESET, duration_ms, uncertainty_ms)
    return [(201, "node.outage", node, because), (201, "cluster.outage", "X", because, node)]


def test_a_loss_whose_report_was_lost_is_dated_by_another_node():
    assert began_ms(history(*READMITTED_TWICE, *reports("A", 1_001, 1_001), *reports("B", 51_000, 0))) == 150_000


@pytest.mark.parametrize("reporter", ["A", "B"])
def test_the_report_of_the_next_outage_does_not_date_a_loss(reporter):
    entries = history(*READMITTED_TWICE, *reports(reporter, 1_001, 1_001))
    (loss,) = (entry for entry in entries if (entry.at_ms, entry.record.object) == (200_000, "A"))
    assert find_onsets(entries)[loss.cursor].at_least


def test_a_report_dates_a_loss_after_which_the_first_admission_failed():
    down = (200, "node.down", "A", "it has stopped all its resources, and fence device P is still powering it off")
    report = (202, "node.outage", "A", with_times(RESET, 6_000, 5_000))
    assert began_ms(history(down, (201, "node.up", "A"), (202, "node.up", "A"), report)) == 196_000
