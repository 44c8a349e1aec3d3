"""What validation reports about API tokens."""

import pytest

from clussvc.diagnostics.validate.machines import token_findings
from clussvc.model.config import Config
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.security.api_tokens import ApiToken

DAY_MS = 86_400_000


@pytest.mark.parametrize(("day", "codes"), [(75, []), (77, ["token-expiry"]), (91, [])])
def test_a_token_is_reported_in_its_last_two_weeks(day, codes):
    token = ApiToken(name="ci", role="operator", secret_sha256="", expires_ms=90 * DAY_MS, created_by="root")
    config = Config(cluster="c", name="C", level=LEVEL_MAX, api_tokens=(token,))

    assert [finding.code for finding in token_findings(config, day * DAY_MS)] == codes
