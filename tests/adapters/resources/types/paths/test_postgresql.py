"""The contract test of paths, which ``sweep.py`` describes, for PostgreSQL."""

import pytest

from tests.adapters.resources.types.paths.cases import POSTGRESQL, for_cases
from tests.adapters.resources.types.paths.sweep import Sweep, check_contract


@pytest.mark.timeout(3600)
@for_cases(POSTGRESQL)
def test_root_uses_no_replaced_path(case):
    check_contract(case, Sweep.all_trials)
