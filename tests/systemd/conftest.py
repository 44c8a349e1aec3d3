"""Fixture that boots one systemd machine per test module."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.systemd.machine import Machine, missing


@pytest.fixture(scope="module")
def machine(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Machine]:
    """A booted machine."""
    if why := missing():
        pytest.skip(why)
    with Machine(tmp_path_factory.mktemp("machine")) as made:
        yield made
