"""The named actions under which the console offers a package's commands. They are only data."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple


class Action(NamedTuple):
    """A button that opens the form of a command. A command with several uses can have an action for each."""

    label: str
    command: str
    """The words of a command whose first argument is a group or a resource."""
    fields: Sequence[str] | None = None
    """The options that the form shows first, without dashes. The others are collapsed. By default it shows all."""
    required: Sequence[str] = ()
    """Options that this use needs."""
    without: Sequence[str] = ()
    """Options that do not apply to this use."""
    values: Mapping[str, str | bool] | None = None
    """Options with fixed values. The form then has only ``fields`` and what is required."""
    help: str = ""
    """By default, the first line of the command's description."""
    rare: bool = False
    """It is in its section's menu."""
    destructive: bool = False
    """It is set apart from all sections, and the user confirms it by typing the object's name."""


DECLARED: Final[dict[tuple[str, str], tuple[str, Action]]] = {}
"""Each action with its section, by its command and label."""


def console_actions(section: str, *actions: Action) -> None:
    """Declare the console's actions for one task, such as "Backups". Packages share sections of the same name."""
    for action in actions:
        DECLARED[action.command, action.label] = (section, action)
