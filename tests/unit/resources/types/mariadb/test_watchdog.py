"""When the watchdog reports and fails a primary whose commits wait."""

import itertools
from types import SimpleNamespace

import pytest

from clussvc.resources.types.mariadb.replication.watchdog import WAITING_CHECKS_MAX, Watchdog


def watch(query_id, progress, suspended=False):
    """Return the verdict and the warnings after each check."""
    warnings = {}
    resource = SimpleNamespace(
        may_serve=True,
        suspended=suspended,
        raise_warning=warnings.__setitem__,
        clear_warning=lambda key: warnings.pop(key, None),
    )
    server = SimpleNamespace(is_frozen=False, probe=SimpleNamespace(query=lambda _: [{"query_id": query_id()}]))
    watchdog = Watchdog(resource, server, progress)
    return [(bool(watchdog.check()), bool(warnings)) for _ in range(WAITING_CHECKS_MAX + 1)]


def test_a_commit_that_keeps_waiting_is_reported_and_then_fails_the_primary():
    assert [(False, False)] * 2 + [(False, True)] * 6 + [(True, True)] == watch(lambda: 7, lambda: 100)


@pytest.mark.parametrize(
    ("query_id", "progress", "suspended"),
    [
        pytest.param(itertools.count().__next__, lambda: 100, False, id="other commits each time"),
        pytest.param(lambda: 7, itertools.count().__next__, False, id="a large transaction is arriving"),
        pytest.param(lambda: 7, lambda: None, False, id="strict mode without a replica"),
        pytest.param(lambda: 7, lambda: 100, True, id="suspended"),
    ],
)
def test_a_wait_with_a_reason_is_left_alone(query_id, progress, suspended):
    assert {(False, False)} == set(watch(query_id, progress, suspended))
