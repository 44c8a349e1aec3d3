"""The commands that repeat or revert an unfinished restore, upgrade or adoption of a PostgreSQL database."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from clussvc.model.suggestions import command

_FORWARD: Final = {
    "PostgreSQL.restore": ("restore", "--undo"),
    "PostgreSQL.upgrade": ("upgrade", "--rollback"),
    "PostgreSQL.adopt": ("adopt", "--rollback"),
}
_BACKWARD: Final = {
    "PostgreSQL.undo_restore": ("restore", "--undo"),
    "PostgreSQL.roll_back_upgrade": ("upgrade", "--rollback"),
    "PostgreSQL.roll_back_adoption": ("adopt", "--rollback"),
}
_COMMANDS: Final = _FORWARD | _BACKWARD
"""For each kind of operation: its command, and the option that reverts that command."""
_OPTIONS: Final = {"version": "--to", "options": "--option"}
_NOT_SHOWN: Final = ("group", "creation", "secrets")


def verb_of(kind: str) -> str:
    """Return the word after ``cluster postgresql`` that starts this kind; empty for other kinds."""
    return _COMMANDS[kind][0] if kind in _COMMANDS else ""


def is_rollback(kind: str) -> bool:
    """Return whether this kind reverts an earlier operation."""
    return kind in _BACKWARD


def how_to_finish(kind: str, arguments: Mapping[str, Any]) -> str:
    """Return the remedy for an operation that has ended early. ``arguments`` are its public ones."""
    verb, back = _COMMANDS[kind]
    start, options = ("postgresql", verb, arguments["group"]), _options(arguments)
    if is_rollback(kind):
        return f"Fix the cause, and repeat the rollback with `{command(*start, back, *options)}`."
    revert = command("postgresql", verb, arguments.get("into") or arguments["group"], back)
    secrets = " and its secret files, if any" if arguments.get("repository") else ""
    return f"Fix the cause, and continue with `{command(*start, *options)}`{secrets}, or revert it with `{revert}`."


def _options(arguments: Mapping[str, Any]) -> list[str]:
    words = []
    for name, value in arguments.items():
        if not value or name in _NOT_SHOWN:
            continue
        option = _OPTIONS.get(name, f"--{name}")
        for entry in value if isinstance(value, list) else [value]:
            words += [option] if entry is True else [option, str(entry)]
    return words
