"""The cards that a package adds to the console's pages of groups and resources. They are only data."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import Final, Literal, NamedTuple

from clussvc.plugin.commands.session import Session

Tone = Literal["", "good", "warn", "bad", "info", "idle"]


class Cell(NamedTuple):
    """A value with a second line, or with a colour."""

    text: object
    detail: str = ""
    tone: Tone = ""
    """``good``, ``warn``, ``bad``, ``info`` or ``idle``."""


class Card(NamedTuple):
    """A box on a page. Its parts appear in this order. A value is a :class:`Cell`, or is converted to text."""

    title: str
    figures: Sequence[tuple[str, object]] = ()
    """Labels with values, as a row of tiles above the box."""
    facts: Sequence[tuple[str, object]] = ()
    """Labels with values, as a list."""
    headings: Sequence[str] = ()
    """The columns of a table. The values of a column ``Node`` are links."""
    rows: Sequence[Sequence[object]] = ()
    hints: Sequence[tuple[str, str]] = ()
    """Sentences, each with a command line to copy, which may be empty. A result of ``advice`` becomes a button."""


Source = Callable[[Session, str], Iterable[Card]]

SOURCES: Final[list[tuple[str, Source]]] = []
"""The declared functions, each with the kind of its page."""


def group_cards(function: Source) -> Source:
    """Declare the cards for a group that has one of the package's types. The function gets the group's name."""
    SOURCES.append(("group", function))
    return function


def resource_cards(function: Source) -> Source:
    """Declare the cards for a resource of one of the package's types. The function gets the resource's name."""
    SOURCES.append(("resource", function))
    return function
