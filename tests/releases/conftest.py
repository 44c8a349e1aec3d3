"""Lab fixtures and markers for the release tests, shared with the cluster tests."""

from pathlib import Path

import pytest

from tests.cluster.conftest import directory, mark_machines

__all__ = ["directory"]


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Mark the tests that have a lab as needing namespaces."""
    mark_machines([item for item in items if "directory" in item.fixturenames], Path(__file__).parent)
