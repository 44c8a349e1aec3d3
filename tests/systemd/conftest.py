"""One machine with a real systemd for all tests of a file."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.systemd.machine import Machine, missing


@pytest.fixture(scope="module")
def machine(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Machine]:
    """A machine that has booted."""
    if why := missing():
        pytest.skip(why)
    with Machine(tmp_path_factory.mktemp("machine")) as made:
        yield made
