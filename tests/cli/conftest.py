"""Fixtures of all command tests."""

import pytest

from clussvc.admin.views import health
from clussvc.groups.reporting.resilience import ResilienceCache


@pytest.fixture(autouse=True)
def _current_failure_analysis(monkeypatch):
    """Stop the cache's clock. On a busy machine it would consider the analysis slow, and return an earlier result."""
    monkeypatch.setattr(health, "_OUTLOOK", ResilienceCache(lambda: 0.0))
