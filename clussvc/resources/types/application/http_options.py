"""The properties that a program's HTTP checks share."""

from __future__ import annotations

from typing import Final

from clussvc.resources.types.health.check import Values
from clussvc.resources.types.health.http_headers import headers_of
from clussvc.resources.types.health.remote import parse_statuses

STATUSES: Final = "200-399"


def check_http_options(values: Values) -> None:
    """Raise ValueError if CheckHeaders or CheckStatus is malformed."""
    headers_of(values)
    if not parse_statuses(str(values.get("CheckStatus") or STATUSES)):
        raise ValueError(f"CheckStatus is {values['CheckStatus']!r}; give HTTP statuses such as 200 or 200-299,401")
