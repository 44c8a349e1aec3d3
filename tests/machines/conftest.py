"""Fixtures of the tests on emulated machines."""

import pytest

from tests.machines.forming import formed
from tests.machines.pair import Pair


@pytest.fixture(scope="module")
def pair(tmp_path_factory):
    """Two running nodes with a witness."""
    with formed(Pair(tmp_path_factory.mktemp("machines"))) as made:
        yield made
