"""What a run of the program does besides asking."""

from __future__ import annotations

from typing import Any

from clussvc.admin.client import CommandRefused
from clussvc.model.reports import bad_argument
from cluster_cli.session import Session


class EarlierNode:
    """It knows no reasons."""

    notes: tuple[str, ...] = ()

    def __init__(self) -> None:
        self.made: list[tuple[Any, ...]] = []

    def change(self, *args: Any, request: str, **kwargs: Any) -> None:
        if kwargs:
            # In these words, as "inspect" has them.
            raise CommandRefused(
                bad_argument(f"Group.create: got an unexpected keyword argument {next(iter(kwargs))!r}.")
            )
        self.made.append(args)


def test_an_earlier_release_is_told_no_reason() -> None:
    """The change is made, and the administrator learns that nobody will know why."""
    node = EarlierNode()
    session = Session(reason="CHG-17", _client=node)  # type: ignore[arg-type]
    session.change("Group", "create", "A")
    session.change("Group", "create", "B")

    assert node.made == [("Group", "create", "A"), ("Group", "create", "B")]
    assert ["keeps no reason" in each for each in session.notes] == [True]
