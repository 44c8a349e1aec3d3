"""Fixtures of all command tests."""

import pwd
from types import SimpleNamespace

import pytest

from clussvc.admin import roles
from clussvc.admin.views import health
from clussvc.diagnostics.resilience import ResilienceCache


@pytest.fixture(autouse=True)
def _current_failure_analysis(monkeypatch):
    """Stop the cache's clock. On a busy machine it would consider the analysis slow, and return an earlier result."""
    monkeypatch.setattr(health, "_OUTLOOK", ResilienceCache(lambda: 0.0))


@pytest.fixture(autouse=True)
def _caller_is_named_root(monkeypatch):
    """Give changes the same author, whoever runs the tests."""
    monkeypatch.setattr(roles, "pwd", SimpleNamespace(getpwuid=lambda _: pwd.getpwuid(0)))


@pytest.fixture(autouse=True)
def _restarts_are_not_watched(monkeypatch):
    """Save two seconds for each instance. tests/operations covers that wait, with a virtual clock."""
    monkeypatch.setattr("clussvc.api.engine.kinds.rolling_restart.STABLE_FOR_S", 0)
    monkeypatch.setattr("cluster_cli.commands.common.SETTLE_S", 0)
    monkeypatch.setattr("clussvc.api.engine.kinds.rolling_restart.min_healthy_s", lambda instance: 0)
