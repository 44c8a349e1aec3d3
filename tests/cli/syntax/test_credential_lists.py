"""The lists of certificates and tokens show when each expires."""

from dataclasses import replace

from clussvc.model.objects.credentials import Certificate
from tests.cli.syntax.test_linux_style import access, run

__all__ = ["access", "run"]


def test_certificates_have_an_expiry_date(run, access):
    ann = Certificate(name="ann", key="01", role="operator")
    access._config = replace(access.config(), certificates=(ann,), certificate_expiry_ms={"01": 4_102_444_800_000})
    assert "2100-01-01" in run("certificate list").stdout


def test_the_expiry_of_a_token_fits_its_column(run):
    run("token create ci")
    header, _, row = run("token list").stdout.splitlines()
    assert header.index("Created by") == row.rindex(" ") + 1
