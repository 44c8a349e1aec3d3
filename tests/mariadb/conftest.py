"""Long tests of replicated MariaDB databases: the suite ``mariadb``."""

import pytest

from tests.cluster.conftest import directory  # noqa: F401
from tests.mariadb.support import running_database


@pytest.fixture(scope="module")
def database(directory):  # noqa: F811
    with running_database(directory) as running:
        yield running
