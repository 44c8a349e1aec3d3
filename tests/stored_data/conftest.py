"""Markers for the tests that run stored clusters."""

from pathlib import Path

import pytest

from tests.cluster.conftest import mark_machines


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    with_services = [item for item in items if item.path.name in ("test_services.py", "test_conversion.py")]
    mark_machines(with_services, Path(__file__).parent)
