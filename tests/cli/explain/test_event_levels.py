"""``events list --level``, also with a node of release 0.5.0, which ignores that filter."""

import json
from dataclasses import replace

import pytest

from clussvc.model.records import EVERYTHING
from clussvc.state.updates import RecordAudit
from tests.cli.syntax.test_linux_style import access, run

__all__ = ["access", "run"]


@pytest.fixture(params=["this release", "0.5.0"])
def listed(request, access, run):
    for number in range(12):
        access.execute(RecordAudit(action="backup", message=str(number), node=1, warning=number % 4 == 0))
    history = access.history
    if request.param == "0.5.0":
        access.history = lambda only=EVERYTHING, **bounds: history(only=replace(only, level=""), **bounds)
    return lambda line: json.loads(run(line).stdout)


def messages(answer):
    return [event["message"] for event in answer["events"]]


def test_the_newest_events_of_a_level_are_listed(listed):
    assert messages(listed("events list --level warning --output json")) == ["0", "4", "8"]
    assert messages(listed("events list --level warning --limit 2 --output json")) == ["4", "8"]
    assert messages(listed("--output json events /level:warning /limit:1")) == ["8"]
    assert messages(listed("events list --level error --output json")) == []


def test_the_cursor_skips_no_event_of_the_level(listed):
    first = listed("events list --level warning --after 0 --limit 2 --output json")
    rest = listed(f"events list --level warning --after {first['cursor']} --limit 2 --output json")
    assert (messages(first), messages(rest)) == (["0", "4"], ["8"])


def test_an_unknown_level_is_refused_in_both_syntaxes(run):
    for line in ("events list --level severe", "events /level:severe"):
        assert "is not one of" in run(line).output
