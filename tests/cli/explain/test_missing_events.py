"""A search of an incomplete event history names the periods that the node lacks."""

import csv
import json
from dataclasses import replace

import pytest

from clussvc.admin.handlers.support import missing_events
from clussvc.model.records import GAP, HistoryEntry, Record
from tests.cli.syntax.test_linux_style import access, run

__all__ = ["access", "run"]

LACKS = "This node's event history lacks events"
SEARCHES = (
    "explain WEB --changes",
    "explain NODE2 --changes",
    "events list --object APP",
    "events list --object APP --after 0",
    "events /object:APP",
)


@pytest.fixture
def cluster(run):
    """Return a function that runs commands on a cluster with one resource, and returns the last output."""

    def checked(*lines, status=0):
        for line in lines:
            done = run(line)
            assert status == done.exit_code, done.output
        return done.output

    checked("group create WEB", "resource create APP --group WEB --type 'Generic Script' ScriptFilepath=/s.py")
    return checked


@pytest.fixture
def removed():
    """The events that the node has lost."""
    return []


@pytest.fixture(params=["overflow", "gap", "added later"])
def lost(request, cluster, access, removed):
    """Make a change that the node lacks, and return the number of its event."""
    history = access._history
    known = len(history)
    cluster("group GONE /create", "group GONE /delete", "res APP /prop RestartAction=0")
    last = history[-1]
    removed += history
    del history[known if request.param == "gap" else 0 :]
    if request.param != "overflow":
        gap = Record(name=GAP, message="", kind="cluster", object="")
        history.append(HistoryEntry(cursor=last.cursor // 1_000 * 1_000 + 999, at_ms=last.at_ms, record=gap))
    cluster("group LATER /create", "group LATER /prop Description=1", "group LATER /prop Description=2")
    return last.cursor


def test_a_complete_history_has_no_note(cluster):
    for line in SEARCHES:
        assert LACKS not in cluster(line), line


def test_searches_name_the_missing_period(cluster, lost):
    for line in SEARCHES:
        assert LACKS in cluster(line), line
    assert LACKS in cluster("events list --object GONE", status=4)


def test_searches_of_a_complete_part_have_no_note(cluster, access, lost):
    history = access._history
    history[-1] = replace(history[-1], at_ms=4_200_000_000_000)
    for options in ("--limit 1", f"--after {history[-2].cursor}", "--since 2100-01-01"):
        assert LACKS not in cluster(f"events list {options}"), options


def test_a_missing_event_is_not_taken_for_an_id(cluster, lost):
    for verb in ("undo", "rollback"):
        output = cluster(f"config {verb} {lost}", status=1)
        assert LACKS in output and "not the ID" not in output
        assert "not the ID" in cluster(f"config {verb} {lost + 1_500}", status=1)


def test_csv_and_json_stay_valid(run, lost):
    done = run("events list --csv")
    assert {9} == {len(row) for row in csv.reader(done.stdout.splitlines())}
    assert LACKS in done.stderr
    (period,) = json.loads(run("events list --output json").stdout)["missing"]
    assert period["after"] < lost < period["before"]


def test_a_filtered_search_continues_after_the_missing_events(cluster, lost):
    assert "LATER was created" in cluster("events list --object LATER --after 0 --limit 1")


@pytest.mark.parametrize("removal", ["resource delete APP --force", "resource move APP OTHER"])
def test_a_change_stays_with_the_group_that_had_the_resource(cluster, removal):
    cluster("group create OTHER", "resource set APP RestartAction=0 --reason CHG-9", removal)
    assert "CHG-9" in cluster("explain WEB --changes")


@pytest.fixture
def peer(access, lost, removed, monkeypatch):
    """Let another node answer, and return its history, which is complete."""
    history = [*removed, *(entry for entry in access._history if entry.cursor > lost and entry.record.name != GAP)]
    inquire = access.inquire

    def with_peer(question, nodes=()):
        if question["topic"] != missing_events.TOPIC:
            return inquire(question, nodes)
        replies = {"NODE1": missing_events.answer_missing_events(access, question), "NODE3": {"silent": "it is down"}}
        with monkeypatch.context() as patch:
            patch.setattr(access, "_history", history)
            return {**replies, "NODE2": missing_events.answer_missing_events(access, question)}

    monkeypatch.setattr(access, "inquire", with_peer)
    return history


@pytest.mark.parametrize("page", [2, 200])
def test_the_list_has_the_events_of_another_node(cluster, peer, monkeypatch, page):
    monkeypatch.setattr(missing_events, "PAGE", page)

    answer = json.loads(cluster("events list --output json"))

    assert [entry.cursor for entry in peer] == [row["cursor"] for row in answer["events"] if row["name"] != GAP]
    assert "missing" not in answer
    assert "GONE" in cluster("events list --object GONE")


def test_what_the_other_node_lacks_too_is_still_named(run, peer, lost):
    del peer[: [entry.cursor for entry in peer].index(lost)]

    answer = json.loads(run("events list --output json").stdout)

    assert lost in [row["cursor"] for row in answer["events"]]
    assert [lost] == [period["before"] for period in answer["missing"]]
