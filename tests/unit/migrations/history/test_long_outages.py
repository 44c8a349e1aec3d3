"""Outages with more than one cause: a later loss of quorum, several moves, maintenance mode. Times are in seconds."""

from dataclasses import replace

import pytest

from clussvc.diagnostics.history.absences import describe_missing_nodes
from clussvc.diagnostics.history.operations import describe_maintenance
from clussvc.diagnostics.history.past import describe_node_loss, describe_outage, outage_steps, preceding_changes
from clussvc.model.facts.nodes.outages import OutageThenReboot, Stalled, WatchdogReset
from clussvc.model.facts.nodes.releasing import VotesMissing
from clussvc.model.records import Author, ValueChange
from clussvc.model.reports import outcome_unknown
from tests.unit.diagnostics.history.test_past import line
from tests.unit.migrations.history.events import (
    BACK,
    accounts,
    figures,
    history,
    table,
    with_facts,
    with_times,
)

CRASH = (100, "node.down", "A", "no heartbeat for 1000 ms")
STALLED = "it was stalled, and quorum was lost: too few voters had acknowledged its heartbeats"


def only_outage(entries):
    (account,) = accounts(entries)
    return account


def by_bob(entries, name, **fields):
    bob = Author(who="bob", why="CHG-9")
    return [replace(e, record=replace(e.record, author=bob, **fields)) if e.record.name == name else e for e in entries]


def test_a_handover_that_ends_in_a_loss_of_quorum():
    lost = with_times("quorum was lost: A had been stopped", 20_000, 0)
    entries = history(
        (100, "node.stopping", "A"),
        (100, "resource.offline", "App"),
        (100, "group.moved", "WEB", "", "B"),
        (101, "node.stopped", "A"),
        (125, "node.trouble", "B"),
        (126, "node.up", "B", "Node B is up."),
        (126, "node.outage", "B", lost),
        (126, "cluster.outage", "C", lost, "B"),
        (127, "resource.online", "App", "", "B"),
    )
    outage = only_outage(entries)
    text = "\n".join(describe_outage(outage, 0))
    assert "prolonged by a failure at 1970-01-01 00:01:46 UTC: B was out of service (quorum was lost" in text
    assert "WEB was down for between 22 and 27 s." in text and "online for up to 5 s" in text
    others = [row.outage for row in table(entries).rows]
    assert "A was stopped cleanly" in describe_missing_nodes(outage.outage, others, entries)[1]
    assert figures(entries).uncertainty_ms == 5_000


def test_every_move_and_every_lost_owner_is_named():
    moves = [(100, "group.moved", "WEB", "to B", "B"), (111, "group.moved", "WEB", "to C", "C")]
    second = (110, "node.down", "B", "B was silent for 2000 ms")
    outage = only_outage(history(CRASH, *moves, second, (112, "resource.online", "App", "", "C")))
    sentences = list(describe_outage(outage, 0))
    assert sentences[2:4] == ["to B", "to C"]
    assert sentences[-1] == "The outage was prolonged by a failure: B went down (B was silent for 2000 ms)."


@pytest.mark.parametrize(("on_s", "off_s", "count"), [(50, 490, 2), (50, 600, 1), (50, 60, 0), (600, 700, 0)])
def test_maintenance_mode_is_named_if_it_overlaps_the_outage(on_s, off_s, count):
    holds = [
        (on_s, "cluster.hold", "C"),
        (off_s, "cluster.hold", "C", "The cluster C is no longer in maintenance mode (bob)."),
    ]
    entries = by_bob(history(CRASH, *BACK, *holds), "cluster.hold")
    found = list(
        describe_maintenance(
            "WEB", only_outage(entries).outage, with_facts(e for e in entries if e.record.object == "C")
        )
    )
    expected = ["bob turned it on at 1970-01-01 00:00:50 UTC: CHG-9.", "bob turned it off at 1970-01-01 00:08:10"]
    assert len(found) == count and all(part in each for part, each in zip(expected, found, strict=False))


@pytest.mark.parametrize(
    ("changed_s", "changed", "cause", "listed"),
    [(11, "App", [], False), (50, "App", [], True), (50, "WEB", [], True), (50, "WEB", [CRASH], False)],
    ids=["setup", "the resource", "the group", "the group, before a crash"],
)
def test_changes_that_are_not_the_likely_cause(changed_s, changed, cause, listed):
    events = [(12, "group.online", "WEB"), (changed_s, "group.changed", "WEB"), (101, "group.placed", "WEB")]
    change = ValueChange(kind="resource", object=changed, name="Description", old="", new="x")
    entries = by_bob(history(*events, *cause, (102, "resource.failed", "App")), "group.changed", changes=(change,))
    text = "\n".join(preceding_changes(only_outage(entries), entries))
    assert ("bob changed Description" in text) == listed and "Undo" not in text


def test_a_reset_after_a_stall_is_not_a_second_cause():
    log = [line(200, "service.started", "machine_up_ms=9000")]
    stalled = Stalled(effect=VotesMissing())
    assert "Later, when A was already out of service" in describe_node_loss("A", 100_000, log, reported=stalled)
    assert "power" not in describe_node_loss(
        "A", 100_000, log, reported=OutageThenReboot(first=stalled, then=WatchdogReset())
    )
    outage = only_outage(history(CRASH, *BACK, (500, "node.outage", "A", with_times(STALLED, 401_000, 0))))
    assert isinstance(outage.outage.cause.reported, Stalled)


def test_the_timeline_does_not_advise_its_reader_on_the_request_of_another_user():
    attempt = "bob tried to stop node 'B'"
    rest = f'message="{attempt}: {outcome_unknown("no answer").message}" attempt="{attempt}" code=outcome-unknown'
    steps = outage_steps(only_outage(history(CRASH, *BACK)), [], [line(110, "admin.refused", rest)], 0)
    assert steps[1].endswith("A: bob tried to stop node 'B', and the cluster did not confirm it.")
