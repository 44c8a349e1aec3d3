"""The command session's fallback for nodes of earlier releases."""

from __future__ import annotations

from typing import Any

from clussvc import api
from clussvc.admin.client import CommandRefused
from clussvc.model.reports import bad_argument
from cluster_cli.session import Session


class EarlierNode:
    """A client whose node does not accept the keyword ``reason``."""

    def __init__(self) -> None:
        self.notes: list[str] = []
        self.made: list[tuple[Any, ...]] = []

    def send(self, request, *, request_id=None, reason=""):
        if request_id is None:
            raise AttributeError(request.method)
        if reason:
            raise CommandRefused(bad_argument("Unexpected.", unexpected_arguments=["reason"]))
        self.made.append(request)


def test_the_reason_is_dropped_for_an_earlier_release() -> None:
    """The change is still made, with a note that the reason was not recorded."""
    node = EarlierNode()
    session = Session(reason="CHG-17", _client=node)  # type: ignore[arg-type]
    session.change(api.group.create("A"))
    session.change(api.group.create("B"))

    assert node.made == [api.group.create("A"), api.group.create("B")]
    assert ["does not record reasons" in each for each in session.notes] == [True]
