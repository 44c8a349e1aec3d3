"""Long tests of Samba, NFS and Active Directory. ``script/test-file-servers`` runs them."""

from pathlib import Path

import pytest

from tests.cluster.conftest import directory, mark_machines  # noqa: F401


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    mark_machines(items, Path(__file__).parent)
