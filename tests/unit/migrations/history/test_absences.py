"""The root cause of a loss of quorum, from histories of a few events. Times are in seconds."""

from dataclasses import replace

import pytest

from clussvc.diagnostics.history.absences import describe_missing_nodes
from clussvc.diagnostics.history.past import outage_steps
from clussvc.migrations.history.event_index import EventIndex
from clussvc.migrations.history.sentences import silences_in
from clussvc.model.records import Author
from clussvc.model.reports import no_quorum
from clussvc.model.service_log.lines import LogLine
from tests.unit.migrations.history.events import (
    BACK,
    POWER_LOSS,
    accounts,
    history,
    table,
    with_times,
)

LOST = with_times("quorum was lost: B had not answered for 5.0 s; C had been stopped", 400_000, 0)
INCIDENT = [
    *((2, "node.up", "C"), (60, "node.stopping", "C"), (61, "node.stopped", "C"), (500, "node.up", "C"), *BACK),
    *((500, "node.outage", "A", LOST), (500, "cluster.outage", "X", LOST)),
    (503, "node.down", "B", "no heartbeat for 6000 ms"),
]


def root_cause(entries):
    (account,) = accounts(entries)
    lines = describe_missing_nodes(account.outage, [row.outage for row in table(entries).rows], entries)
    return [line.replace("1970-01-01 00:", "").strip() for line in lines[1:]]


def test_the_silences_can_be_read_back_from_the_reason():
    reason = "quorum was lost: and, n.2 and n-3 had not answered for 0.8 s; "
    reason += "far had not answered for 61.0 s; x had been stopped"
    assert silences_in(f"it was stalled, and {reason}") == {"and": 800, "n.2": 800, "n-3": 800, "far": 61_000}


def test_the_stopped_node_and_the_silent_one_are_named_with_their_times():
    author = Author(who="alice", why="RAM swap")
    entries = [
        replace(each, record=replace(each.record, author=author)) if each.record.name == "node.stopping" else each
        for each in history(*INCIDENT)
    ]
    assert root_cause(entries) == [
        "01:01 UTC: alice stopped C: RAM swap. It rejoined at 08:20 UTC.",
        "01:35 UTC: B stopped answering A. It is not yet known whether it crashed or is only cut off.",
    ]
    assert entries[-1].at_ms - EventIndex(entries).onsets[entries[-1].cursor].earlier_ms == 95_000


@pytest.mark.parametrize(
    ("because", "expected"),
    [
        ("it lost power or was reset", "It later reported that it lost power"),
        ("quorum was lost: A had not answered for 0.5 s", "It kept running"),
    ],
)
def test_the_silent_node_supplies_the_cause_when_it_returns(because, expected):
    back = [(600, "node.up", "B"), (600, "node.outage", "B", with_times(because, 505_000, 0))]
    stopped, silent = root_cause(history(*INCIDENT, *back))
    assert "No author is recorded" in stopped and expected in silent


def test_an_isolated_node_does_not_blame_the_nodes_that_went_on():
    reason = with_times("quorum was lost: B had not answered for 5.0 s", 400_000, 0)
    down = (
        101,
        "node.down",
        "A",
        "a majority of the voters has received no heartbeat from A for 6000 ms (limit 811 ms)",
    )
    (line,) = root_cause(history(down, *BACK, (503, "node.outage", "A", reason)))
    assert line.startswith("01:35 UTC: B stopped answering A. It kept running")


def test_a_power_loss_names_every_node():
    reports = [(500, "node.outage", "A", POWER_LOSS), (500, "cluster.outage", "X", POWER_LOSS)]
    first, second = root_cause(history(*BACK, *reports, (503, "node.down", "B", "no heartbeat for 6000 ms")))
    assert "A went out of service (or up to 5 s later) because it lost power" in first
    assert "B went out of service at about this time, and has not reported why" in second


def test_the_timeline_has_only_the_code_of_a_refusal():
    (account,) = accounts(history(*INCIDENT))
    attempt = "bob tried to start group 'a: b'"
    rest = f'message="{attempt}: {no_quorum("A", LOST).message}" attempt="{attempt}" code=no-quorum'
    line = LogLine(at_ms=110_000, node="A", level="info", event="admin.refused", rest=rest)
    assert outage_steps(account, [], [line], 0)[0].endswith("'a: b', and that was refused (no-quorum).")
