"""The API object EventStream: the event history."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from clussvc.api.requests import ApiObject
from clussvc.model.records import EVERYTHING, Selection

if TYPE_CHECKING:
    from clussvc.api.results.history import Events, PolledEvents

OBJECT: Final = ApiObject("EventStream")


@OBJECT.query()
def poll(cursor: int, limit: int, wait_ms: int, only: Selection = EVERYTHING) -> PolledEvents:
    """Return the events after ``cursor``, oldest first, waiting up to ``wait_ms`` (at most 30 s) if there are none.

    Pass the answer's ``cursor`` to the next call. ``only`` is a :class:`~clussvc.model.records.Selection`. Events
    that this node missed are fetched from other nodes; ``lost`` is true if some could not be fetched. Unless
    ``holds_quorum`` is true, this node receives no new events, so continue on another.
    """


@OBJECT.query()
def newest(limit: int, only: Selection = EVERYTHING, other_nodes: bool = False) -> Events:
    """Return the newest events, oldest first, and the cursor to continue from. ``undoes`` of an event is the change
    that it undid, and ``undone_by`` is the event that has undone its change; both are 0 if there is none. With
    ``other_nodes``, the events that the contacted node lacks are fetched from the other nodes.

    Here and in ``poll``, ``missing`` and ``notes`` name the searched periods that this node lacks, if there are any.
    """
