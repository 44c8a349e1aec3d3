"""Which parts of a database's connection are masked in the output of its programs."""

import pytest

from clussvc.model.security.redaction import Redactor
from clussvc.system.masking import Properties
from tests.operations.deployment.test_short_forms import shop, site

__all__ = ["site"]


@pytest.mark.parametrize("name", ["shop", "warehouse"])
def test_only_the_password_is_masked(site, name):
    site.apply(shop(databases={name: "DB"}, SecretEnvironment={"URL": f"$({name}.url)"}))
    password = site.resource(f"SHOP Database {name}").private["Password"]
    public = f"there is no user '{name}' at 10.0.0.211 port 5432"

    redactor = Redactor(Properties(site.values(), ["secretenvironment"]).secrets)

    assert f"{public}: ***" == redactor.redact(f"{public}: {password}")
