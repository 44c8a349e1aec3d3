"""The rules for calling a cloud API, against a provider in memory."""

from __future__ import annotations

import itertools

import pytest

from clussvc.resources.types.network.cloud.provider import Fault, ProviderError, Reading, Write
from clussvc.resources.types.network.cloud.rules import Attempt, Verdict, Watch, attempt, check_soon, judge

HERE, TAKEN = Attempt(), Attempt(found="it pointed to B")
SILENT = Attempt(fault=Fault.UNAVAILABLE, error="no answer")
REFUSED = Attempt(found="it pointed to B", fault=Fault.DENIED, error="denied")


class Tables:
    """A provider with one write for each table. ``errors`` maps a table, or "read", to the fault of that call."""

    def __init__(self, *elsewhere, **errors):
        self.elsewhere, self.errors, self.calls = elsewhere, errors, []

    def read(self):
        self._call("read")
        return Reading(writes=tuple(Write(action=each, arguments={}, found=each) for each in self.elsewhere))

    def write(self, write):
        self._call(write.action)

    def _call(self, name):
        self.calls.append(name)
        if name in self.errors:
            raise ProviderError(self.errors[name], f"{name} failed")


def run(*results, starting=False):
    """Judge each result when it is due. Return the last state, the times of the attempts, and the verdicts."""
    watch, times_ms, verdicts = Watch(due_ms=0), [], []
    for result in results:
        times_ms.append(watch.due_ms)
        watch, verdict = judge(watch, result, watch.due_ms, starting=starting)
        verdicts.append(verdict)
    return watch, times_ms, verdicts


def test_an_address_that_points_here_is_only_read():
    provider = Tables()

    assert (attempt(provider, lambda: True), provider.calls) == (HERE, ["read"])


@pytest.mark.parametrize("permitted", range(4))
def test_no_call_follows_the_loss_of_the_lease(permitted):
    provider = Tables("a", "b")

    result = attempt(provider, lambda: len(provider.calls) < permitted)

    assert provider.calls == ["read", "a", "b"][:permitted]
    assert result.interrupted


@pytest.mark.parametrize(
    ("errors", "calls"),
    [
        ({"read": Fault.UNAVAILABLE}, ["read"]),
        ({"a": Fault.UNAVAILABLE}, ["read", "a"]),
        ({"a": Fault.CONFLICT}, ["read", "a"]),
        ({"a": Fault.DENIED}, ["read", "a", "b"]),
        ({"a": Fault.DENIED, "b": Fault.CONFLICT}, ["read", "a", "b"]),
    ],
)
def test_a_failed_call_is_not_repeated_and_only_a_refusal_lets_the_other_writes_go_on(errors, calls):
    provider = Tables("a", "b", **errors)

    result = attempt(provider, lambda: True)

    assert (provider.calls, result.fault) == (calls, next(iter(errors.values())))


@pytest.mark.parametrize("first", [TAKEN, HERE])
def test_checks_follow_at_1_2_5_15_and_60_seconds_and_then_each_minute(first):
    _, times_ms, _ = run(first, *[HERE] * 7)

    assert times_ms == [0, 1_000, 2_000, 5_000, 15_000, 60_000, 120_000, 180_000]


def test_a_repair_is_an_event_and_restarts_the_checks():
    _, times_ms, verdicts = run(TAKEN, HERE, HERE, TAKEN, HERE, HERE, HERE)

    assert times_ms[3:] == [5_000, 6_000, 7_000, 10_000]
    assert [bool(each.event) for each in verdicts] == [False, False, False, True, False, False, False]


def test_a_read_that_lags_behind_the_write_is_no_event():
    assert {each.event for each in run(TAKEN, TAKEN, TAKEN, HERE)[2]} == {""}


def test_repeated_repairs_are_a_warning_for_ten_minutes():
    _, _, verdicts = run(HERE, *[TAKEN, HERE] * 3, *[HERE] * 15)

    assert "something else" in verdicts[5].warning
    assert (verdicts[4].warning, verdicts[-1].warning) == ("", "")


def test_a_returning_node_restarts_the_checks():
    watch, _, _ = run(*[HERE] * 7)

    watch = check_soon(watch, 130_000)

    assert watch.due_ms == 131_000
    assert judge(watch, HERE, 131_000, starting=False)[0].due_ms == 132_000


def test_errors_back_off_and_degrade_from_the_second_until_an_answer():
    _, times_ms, verdicts = run(HERE, *[SILENT] * 5, HERE)

    assert [b - a for a, b in itertools.pairwise(times_ms[1:])] == [1_000, 2_000, 5_000, 15_000, 15_000]
    assert [each.warning and "no answer" in each.warning for each in verdicts] == ["", None, *[True] * 4, ""]


@pytest.mark.parametrize(
    "result",
    [
        *(Attempt(fault=fault, error="unreadable") for fault in Fault),
        *(Attempt(found="it pointed to B", fault=fault, error="later") for fault in Fault if fault.temporary),
    ],
)
def test_a_running_address_never_fails_unless_its_repair_is_refused(result):
    _, _, verdicts = run(HERE, *[result] * 100)

    assert not any(each.failure for each in verdicts)
    assert verdicts[-1].warning


def test_three_refused_repairs_in_a_row_fail_it():
    _, _, verdicts = run(HERE, REFUSED, REFUSED, HERE, REFUSED, REFUSED, REFUSED)

    assert [bool(each.failure) for each in verdicts] == [False] * 6 + [True]


@pytest.mark.parametrize("fault", Fault)
def test_a_start_fails_at_once_if_waiting_cannot_help(fault):
    _, _, (verdict,) = run(Attempt(fault=fault, error="why"), starting=True)

    assert verdict.failure == ("why" if fault in (Fault.DENIED, Fault.MISCONFIGURED) else "")


def test_an_attempt_without_the_lease_counts_for_nothing():
    watch, _, verdicts = run(Attempt(interrupted=True, fault=Fault.DENIED), Attempt(interrupted=True), starting=True)

    assert (watch, verdicts) == (Watch(due_ms=400), [Verdict(), Verdict()])


def test_problems_of_single_tables_degrade_the_address():
    assert run(Attempt(problems=("a is gone",)), starting=True)[2] == [Verdict(warning="a is gone")]
