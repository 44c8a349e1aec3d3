"""Which part of a text a caller without the right to read logs gets."""

import json

import pytest

from clussvc.model.facts.fact import fact_from_plain, fact_to_plain
from clussvc.model.facts.resources import causes, details, events, restarts
from clussvc.model.facts.resources.failures import cause_of, failure_in
from clussvc.model.security.quoted_output import WITHHELD, without_output, without_output_fields
from clussvc.plugin.sdk.output_tail import with_output

CRASH = with_output(causes.ProcessExited(pid=7, program="/app", status=3), "a record\nof: a customer")
RAISED = causes.ScriptFailed(
    function="online", error=causes.ExceptionRaised(exception="RuntimeError", message="a record")
)


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        ("the agent returned 1 (generic error): a record", f"the agent returned 1 {WITHHELD}"),
        ("online of the script returned 'a record'; success is True", f"online of the script returned {WITHHELD}"),
        ("Resource 'App' on NODE1 has failed (a record).", f"Resource 'App' on NODE1 has failed {WITHHELD}."),
        ("It failed. Its last output was 'a record'.", f"It failed. Its last output was {WITHHELD}."),
        ("it said: online failed: a record", f"it said {WITHHELD}"),
        ("it failed\na record", f"it failed {WITHHELD}"),
    ],
)
def test_plain_text_is_cut_at_its_first_mark(text, shown):
    assert without_output(text) == shown
    assert without_output(shown) == shown


@pytest.mark.parametrize(
    "text", ["", details.StartFailed(failure="10.0.0.5 is in use"), "is_alive of the script returned False"]
)
def test_a_text_without_output_is_unchanged(text):
    assert without_output(text) == text


@pytest.mark.parametrize(
    "failure",
    [
        CRASH,
        RAISED,
        cause_of(RAISED),
        causes.ScriptReturned(function="online", value="a record"),
        causes.CheckFailed(check="ReadinessCheck", attempts=1, error="a record"),
        causes.CheckFailed(check="ReadinessCheck", attempts=1, error=CRASH),
        causes.ServerExited(error="FATAL: a record"),
        details.StartFailed(failure="a plug-in says: a record"),
        causes.ForcedFailure().with_text("an old text that says more than its fields: a record"),
    ],
)
def test_output_is_withheld_from_the_text_and_the_fields_of_any_fact_that_quotes_it(failure):
    for fact in (failure, events.ResourceFailed.of(details.CrashLoop(failure=failure), resource="App", node="NODE1")):
        shown = without_output(fact)

        assert "a record" not in shown + json.dumps(fact_to_plain(shown))
        assert shown.code == fact.code
        assert without_output(shown) == shown


def test_a_fact_that_is_not_declared_here_loses_its_fields():
    unknown = fact_from_plain("it failed", {"code": "of-a-later-release", "fields": {"line": "a record"}})

    for cut in (without_output, without_output_fields):
        assert "a record" not in json.dumps(fact_to_plain(cut(details.StartFailed(failure=unknown))))


def test_the_own_words_of_the_cluster_lose_only_declared_output():
    assert without_output_fields("no quorum: 1 of 2 votes") == "no quorum: 1 of 2 votes"
    assert without_output_fields(CRASH) == CRASH.with_fields(output=WITHHELD)


def test_diagnostics_still_recognise_the_failure():
    decision = restarts.FailsAlone(used=3, threshold=3, period_ms=1_000)

    failure = failure_in(
        without_output(details.StaysFailed(failure=details.StartFailed(failure=CRASH), decision=decision))
    )

    assert (failure.operation, failure.exit_status, failure.decision) == ("start", 3, decision)
