"""Run the guides of ``tests/file_servers/guides`` as they are written. Select one with ``-k PAGE``."""

import pytest

from tests.file_servers.guides import FILE_SERVER_GUIDES
from tests.guides import test_guides
from tests.guides.test_guides import runner  # noqa: F401


@pytest.mark.parametrize("guide", FILE_SERVER_GUIDES, ids=lambda guide: guide.name)
def test_guide_works_as_written(runner, guide):  # noqa: F811
    test_guides.test_guide_works_as_written(runner, guide)
