"""Long tests of routed networks, sites, witnesses and cloud addresses. ``script/test-sites`` runs them."""

from pathlib import Path

import pytest

from tests.cluster.conftest import directory, mark_machines  # noqa: F401


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    mark_machines(items, Path(__file__).parent)
