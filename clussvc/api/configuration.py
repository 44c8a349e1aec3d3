"""The API object Configuration. The configuration as a whole."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from clussvc.api.requests import ApiObject, Change, Plain
from clussvc.api.support.arguments import Shown
from clussvc.api.support.risks import ANY_RISK, HARMLESS
from clussvc.api.support.roles import Role

if TYPE_CHECKING:
    from clussvc.api.results.history import Difference, Preview
    from clussvc.api.results.operations import OperationRow

OBJECT: Final = ApiObject("Configuration")


@OBJECT.query()
def export(defaults: bool = True, aliases: bool = False) -> Plain:
    """Return everything that administrators have configured, without secrets; see :mod:`clussvc.admin.document`.
    If ``defaults`` is false, values that equal their defaults are omitted. With ``aliases``, resource types
    have their documented names instead of the stored ones.
    """


@OBJECT.query()
def schema() -> Plain:
    """Return the JSON Schema of a document, with this cluster's resource types."""


@OBJECT.query()
def suppose(changes: list[Change]) -> Preview:
    """Preview changes (in the format of ``Cluster.change_many``) and their ``impact``, without making them."""


@OBJECT.query(Role.ADMINISTRATOR)
def check_values(shown: list[Shown]) -> None:
    """Refuse with ``property-changed`` unless these values are still the ones that were shown."""


@OBJECT.change(Role.ADMINISTRATOR, risks=HARMLESS)
def expect(shown: list[Shown]) -> None:
    """Like :meth:`check_values`, as a precondition of the later changes in one ``Cluster.change_many``."""


@OBJECT.query(Role.ADMINISTRATOR)
def secret_names(kind: str, name: str = "") -> dict[str, list[str]]:
    """Return the names of the items in each secret list of an object, such as ``SecretEnvironment``."""


@OBJECT.query(Role.ADMINISTRATOR)
def secret_fingerprints(kind: str, name: str = "") -> dict[str, str]:
    """Return a keyed digest of each masked private property of an object, and of each item such as
    ``SecretEnvironment.KEY``, for :meth:`check_values`.
    """


@OBJECT.query()
def compare(
    document: dict[str, Any], prune: bool = False, cursor: int | None = None, brief: bool = False
) -> Difference:
    """Return what :meth:`apply` would change, and the ``digest`` to pass to it. ``steps`` is how often it must be
    called, because one log entry holds a limited number of changes. With ``cursor``, pass an empty document: the
    target is the configuration at that event. With ``brief``, only ``changed``, ``digest`` and ``steps`` are
    computed.
    """


@OBJECT.change(Role.ADMINISTRATOR, risks=ANY_RISK)
def apply(document: dict[str, Any], digest: str, prune: bool = False, cursor: int | None = None) -> None:
    """Make the configuration match the document, provided that the difference still has that ``digest``."""


@OBJECT.query()
def compare_undo(cursor: int, resume: bool = False) -> Difference:
    """Like :meth:`compare`, for :meth:`undo`. ``undone`` has the first messages of the change's ``undone_count``
    events. With ``resume``, the first steps of the undo have been made, and only ``changed``, ``digest`` and ``steps``
    are computed.
    """


@OBJECT.change(Role.ADMINISTRATOR, risks=ANY_RISK)
def undo(cursor: int, digest: str, resume: bool = False) -> None:
    """Undo the change that the event belongs to, and keep all later ones. Refused with ``undo-conflict`` if a later
    change has built on it.
    """


@OBJECT.query()
def last_change() -> int:
    """Return the event of the caller's last command, for :meth:`undo`. Refused with ``cannot-undo`` if that command
    did not change the configuration, or was an undo itself. For an apply or a deletion of several steps, it is
    the start of the operation, which stands for all of them.
    """


@OBJECT.operation(Role.ADMINISTRATOR, "configuration", secret=("document",), risks=ANY_RISK)
def apply_in_steps(
    document: dict[str, Any], digest: str, prune: bool = False, cursor: int | None = None
) -> OperationRow:
    """Like :meth:`apply`, as an operation that makes all steps. If it fails or is cancelled, those made stay."""


@OBJECT.operation(Role.ADMINISTRATOR, "configuration", risks=ANY_RISK)
def undo_in_steps(cursor: int, digest: str) -> OperationRow:
    """Like :meth:`undo`, as an operation that makes all steps."""


@OBJECT.operation(Role.OPERATOR, "adoption", risks=HARMLESS)
def adopt(groups: list[str] | None = None, step_limit_s: float | None = 300) -> OperationRow:
    """Bring these offline groups, or all, online where their services already run, without restarting them. The
    operation fails if one of its waits takes longer than ``step_limit_s``.
    """
