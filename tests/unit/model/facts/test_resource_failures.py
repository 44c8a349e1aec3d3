"""The parts of a failure follow from its facts, whatever the names are and whatever the program prints."""

import errno

import pytest

from clussvc.admin.checks.restarts import without_own_claims
from clussvc.model.facts.resources import causes, details, events, suspension
from clussvc.model.facts.resources.failures import FailureKind, failure_in
from clussvc.model.facts.resources.readiness import InUse, with_remedy
from clussvc.model.facts.resources.reports import report_of
from clussvc.model.facts.resources.restarts import RestartDisabled
from clussvc.model.facts.resources.sizes import fitted
from clussvc.monitor.notices import NOTICE_LENGTH_MAX, notice_text
from clussvc.plugin.sdk.errors import describe_error
from clussvc.plugin.sdk.output_tail import with_output
from clussvc.plugin.sdk.validation import as_problems

EXIT = causes.ProcessExited(pid=7, program="/app", status=3)
RAISED = causes.ScriptFailed(function="online", error=describe_error(RuntimeError("port 80 is taken")))


@pytest.mark.parametrize("name", ["web", "skilled-jobs", "exited"])
def test_the_name_of_a_resource_does_not_change_its_failure(name):
    timeout = causes.NoResponse(target=name, limit_ms=2_000)

    event = events.ResourceFailed.of(timeout, resource=name, node="NODE1", late_ms=2_499)

    assert (event.kind, event.late_ms) == ("timeout", 2_499)
    assert not FailureKind(event.kind).is_noticed_at_once


@pytest.mark.parametrize("output", ["crash loop: x", "did not respond within 5 ms", "online failed: was killed"])
def test_what_a_program_prints_does_not_change_its_failure(output):
    failure = failure_in(with_output(causes.CheckCommandFailed(program="/check", status=1), output))
    plain = failure_in(output)

    assert (failure.kind, failure.operation, failure.is_crash_loop) == ("check-failed", "monitor", False)
    assert (failure.output, failure.exit_status) == (output, 1)
    assert (plain.kind, plain.operation, plain.is_crash_loop) == ("error", "monitor", False)


@pytest.mark.parametrize(
    ("detail", "operation", "cause"),
    [
        (details.RestartDue(failure=details.StartFailed(failure=RAISED)), "start", "port 80 is taken"),
        (details.StopFailed(failure="/mnt is busy"), "stop", "/mnt is busy"),
        (RAISED.with_fields(error=describe_error(KeyError("a"))), "monitor", "KeyError: 'a'"),
        (details.StaysFailed(failure="it exited (status 3)", decision="no restart"), "monitor", "it exited (status 3)"),
        ("", "monitor", "no reason was given"),
    ],
)
def test_the_cause_lacks_the_layers_that_passed_it_on(detail, operation, cause):
    failure = failure_in(detail)

    assert (failure.operation, failure.cause) == (operation, cause)


def test_a_long_failure_loses_part_of_its_longest_field():
    failure = details.StartFailed(failure=causes.WithOutput(error=EXIT, output="word\n" * 500))

    for shown, limit in ((fitted(failure, 300), 300), (notice_text(failure), NOTICE_LENGTH_MAX)):
        assert limit - 50 < len(shown) <= limit
        assert failure_in(shown).error == EXIT
        assert failure_in(shown).output in shown


def test_only_what_is_in_use_may_be_used_by_the_resource_itself():
    problems = [with_remedy(InUse(problem="port 80 is taken"), "; choose another"), "the licence has already expired"]

    assert without_own_claims(problems) == problems[1:]
    assert without_own_claims(as_problems(OSError(errno.EBUSY, "the device is open"))) == []


def test_a_command_shows_a_failure_in_labelled_lines():
    failure = details.StartFailed(failure=with_output(EXIT, "No module named missing"))
    detail = details.StaysFailed(failure=failure, decision=RestartDisabled())

    report = report_of(detail, resource="APP", node="NODE1", next_step="Fix it.")

    assert report.lines() == [
        "Error: APP failed to start on NODE1: process 7 (/app) ended with exit status 3.",
        "Output: No module named missing",
        "Result: The resource is not restarted, because RestartAction is 0.",
        "Next: Fix it.",
    ]


@pytest.mark.parametrize(
    ("reason", "is_lasting"),
    [
        ("", False),
        (suspension.BeingResumed(), False),
        (suspension.StepTimedOut(step="suspend_storage"), False),
        (suspension.NotFrozen(pid=7, program="dd"), False),
        ("the type Derived does not support suspension", True),
        ("it was built without support for suspension", True),
    ],
)
def test_bad_luck_is_no_lasting_obstacle_to_suspension(reason, is_lasting):
    assert suspension.is_lasting_obstacle(reason) == is_lasting
