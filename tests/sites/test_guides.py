"""Run the guides of ``tests/sites/guides`` as they are written. Select one with ``-k PAGE``."""

import pytest

from tests.guides import test_guides
from tests.guides.test_guides import runner  # noqa: F401
from tests.sites.guides import SITE_GUIDES


@pytest.mark.parametrize("guide", SITE_GUIDES, ids=lambda guide: guide.name)
def test_guide_works_as_written(runner, guide):  # noqa: F811
    test_guides.test_guide_works_as_written(runner, guide)
