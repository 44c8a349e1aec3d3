"""The API object Configuration. The configuration as a whole."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from clussvc.api.requests import ApiObject, Change, Plain
from clussvc.api.roles import Role

if TYPE_CHECKING:
    from clussvc.api.results.history import Difference, Preview

OBJECT: Final = ApiObject("Configuration")


@OBJECT.query()
def export(defaults: bool = True, aliases: bool = False) -> Plain:
    """Return everything that administrators have configured, without secrets; see :mod:`clussvc.admin.document`.
    If ``defaults`` is false, values that equal their defaults are omitted. With ``aliases``, resource types
    have their documented names instead of the stored ones.
    """


@OBJECT.query()
def schema() -> Plain:
    """Return the JSON Schema of a document, with this cluster's resource types and functional level."""


@OBJECT.query()
def suppose(changes: list[Change]) -> Preview:
    """Preview changes (in the format of ``Cluster.change_many``) and their ``impact``, without making them."""


@OBJECT.query()
def compare(
    document: dict[str, Any], prune: bool = False, cursor: int | None = None, brief: bool = False
) -> Difference:
    """Return what :meth:`apply` would change, and the ``digest`` to pass to it. ``steps`` is how often it must be
    called, because one log entry holds a limited number of changes. With ``cursor``, pass an empty document: the
    target is the configuration at that event. With ``brief``, only ``changed``, ``digest`` and ``steps`` are
    computed.
    """


@OBJECT.change(Role.ADMINISTRATOR)
def apply(document: dict[str, Any], digest: str, prune: bool = False, cursor: int | None = None) -> None:
    """Make the configuration match the document, provided that the difference still has that ``digest``."""


@OBJECT.query()
def compare_undo(cursor: int, resume: bool = False) -> Difference:
    """Like :meth:`compare`, for :meth:`undo`. ``undone`` has the messages of the change's events. With ``resume``,
    the first steps of the undo have been made, and only ``changed``, ``digest`` and ``steps`` are computed.
    """


@OBJECT.change(Role.ADMINISTRATOR)
def undo(cursor: int, digest: str, resume: bool = False) -> None:
    """Undo the change that the event belongs to, and keep all later ones. Refused with ``undo-conflict`` if a later
    change has built on it.
    """


@OBJECT.query()
def last_change() -> int:
    """Return the event of the caller's last command, for :meth:`undo`. Refused with ``cannot-undo`` if that command
    did not change the configuration, or was an undo itself.
    """
