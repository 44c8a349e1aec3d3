"""Which errors of its condition ``wait_until`` retries."""

import threading
from types import SimpleNamespace

import pytest

from clussvc.model.errors import ClusterError
from clussvc.monitor.wait import WaitPlan, wait_until
from clussvc.resources.types.postgresql.replication.catch_up import CatchUp
from clussvc.system.guarded import UnsafePathError

PLAN = WaitPlan(limit_ms=600_000, busy_every_ms=600_000, awaits_start=False, is_patient=False)
WAITER = SimpleNamespace(plan_wait=lambda _: PLAN, pause=lambda _: None)


def failing_once(error):
    errors = [error]

    def condition():
        if errors:
            raise errors.pop()
        return "ready"

    return condition


@pytest.mark.parametrize(
    ("error", "retry_on"),
    [
        (KeyError("state"), None),
        (ClusterError("port-taken", "not yet"), None),
        (ConnectionRefusedError(), (OSError,)),
    ],
)
def test_an_exception_counts_as_false(error, retry_on):
    assert "ready" == wait_until(WAITER, failing_once(error), None, 0, retry_on)


@pytest.mark.parametrize(
    ("error", "retry_on"),
    [
        (ClusterError("port-taken", "for good"), (OSError,)),
        (OSError(), ()),
        (UnsafePathError("a user's link"), None),
        (UnsafePathError("a user's link"), (OSError,)),
        (ClusterError("program-not-found", "no such program"), None),
    ],
)
def test_a_final_error_is_raised_at_once(error, retry_on):
    with pytest.raises(type(error)) as raised:
        wait_until(WAITER, failing_once(error), None, 0, retry_on)
    assert raised.value is error


def test_the_catch_up_of_postgresql_retries_only_an_unknown_outcome():
    def wait(question, *, limit_ms, every_ms, retry_on):
        return wait_until(WAITER, question, limit_ms, every_ms, retry_on)

    def run(code):
        resource = SimpleNamespace(wait_until=wait, clear_warning=lambda _: None)
        step = failing_once(ClusterError(code, "a test"))
        catch_up = SimpleNamespace(_resource=resource, _step=step, _peers=(), _source="", _done=threading.Event())
        return CatchUp.run(catch_up)

    assert (True, False) == (run("outcome-unknown"), run("copies-refused"))
    with pytest.raises(ClusterError, match="data-outdated"):
        run("data-outdated")
