"""Fixtures of the multipath tests."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.kernels.san import San


@pytest.fixture
def san(tmp_path: Path) -> Iterator[San]:
    """An empty disk to which nobody is connected yet."""
    with (tmp_path / "lun").open("wb") as file:
        file.truncate(64 << 20)
    made, log = San(tmp_path / "lun"), Path("/run/multipathd.log")
    before = log.stat().st_size
    yield made
    print(log.read_text()[before:][-6000:])
    made.close()
