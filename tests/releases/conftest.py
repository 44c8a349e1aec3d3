"""What the tests of whole machines need is needed here, too."""

from pathlib import Path

import pytest

from tests.cluster.conftest import folder, mark_machines

__all__ = ["folder"]


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Everything here makes namespaces."""
    mark_machines(items, Path(__file__).parent)
