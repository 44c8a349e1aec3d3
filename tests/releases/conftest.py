"""Lab fixtures and markers for the release tests, shared with the cluster tests."""

from pathlib import Path

import pytest

from tests.cluster.conftest import directory, mark_machines

__all__ = ["directory"]


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Mark all tests in this directory as needing namespaces."""
    mark_machines(items, Path(__file__).parent)
