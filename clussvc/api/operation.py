"""The API object Operation. Changes of several steps that the service runs; other objects start them."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Final

from clussvc.api.requests import ApiObject, Start
from clussvc.api.support.risks import HARMLESS, LESS_PROTECTION
from clussvc.api.support.roles import Role

if TYPE_CHECKING:
    from clussvc.api.results.operations import OperationPreview, OperationRow

OBJECT: Final = ApiObject("Operation")


@OBJECT.query()
def list() -> Sequence[OperationRow]:
    """Return the running and the latest finished operations, oldest first."""


@OBJECT.query()
def show(number: int) -> OperationRow:
    """Return one operation."""


@OBJECT.query()
def wait(number: int, wait_ms: int = 0, version: int | None = None) -> OperationRow:
    """Return the operation once it has ended, or once it is newer than ``version``, or after ``wait_ms`` (at most
    30 s).
    """


@OBJECT.query()
def preview(start: Start) -> OperationPreview:
    """Plan an operation without starting it. ``start`` is ``[object, method, arguments, keyword arguments]``."""


@OBJECT.change(Role.OPERATOR, risks=HARMLESS)
def cancel(number: int) -> None:
    """Make a running operation roll back. For a finished one, stop reporting what it has left behind. This also needs
    the role that starts such an operation.
    """


@OBJECT.query()
def leftovers(number: int) -> Sequence[str]:
    """Return what an operation has left behind, or would leave if it were abandoned now, with the remedies."""


@OBJECT.change(Role.ADMINISTRATOR, risks=LESS_PROTECTION)
def abandon(number: int) -> None:
    """End a running operation at once, without any rollback or clean-up. Status reports what it leaves behind. If the
    operation advances at the same moment, this is refused with ``operation-superseded``, and can be repeated.
    """
