from __future__ import annotations

import pytest

from tests.cli.http_api.support import served_api


@pytest.fixture
def server():
    with served_api() as running:
        yield running
