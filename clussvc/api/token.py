"""The API object Token. Revocable credentials for the HTTP API."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from clussvc.api.requests import ApiObject
from clussvc.api.support.risks import HARMLESS
from clussvc.api.support.roles import Role

if TYPE_CHECKING:
    from clussvc.api.results.access import NewToken, TokenStatus

OBJECT: Final = ApiObject("Token")

DEFAULT_VALID_S: Final = 90 * 86_400


@OBJECT.query(Role.ADMINISTRATOR)
def status() -> list[TokenStatus]:
    """Return the API tokens, without their secrets. An expired one stays until it is revoked or the list is full."""


@OBJECT.query(Role.ADMINISTRATOR, nature="credential", risks=HARMLESS)
def create(
    name: str, role: str, valid_s: int = DEFAULT_VALID_S, why: str = "", groups: list[str] | None = None
) -> NewToken:
    """Create an API token that is valid on every node, by default for 90 days. The cluster stores only a hash, so
    the ``token`` is returned once. The role ``deploy`` needs the ``groups`` that the token may deploy.
    """


@OBJECT.change(Role.ADMINISTRATOR, risks=HARMLESS)
def revoke(name: str) -> None:
    """Revoke an API token. This also ends its event streams."""
