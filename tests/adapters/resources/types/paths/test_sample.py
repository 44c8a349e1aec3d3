"""A sample of the contract test of paths, which ``sweep.py`` describes."""

import pytest

from tests.adapters.resources.types.paths.cases import for_cases
from tests.adapters.resources.types.paths.sweep import Sweep, check_contract

pytestmark = pytest.mark.suite("services")


@for_cases(["application", "postgresql-ha", "redis", "task"])
def test_root_uses_no_replaced_path(case):
    check_contract(case, Sweep.sample)
