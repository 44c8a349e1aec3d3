"""What a package's module ``commands`` needs: commands in both syntaxes, and cards and actions for the console.

The commands of this release are declared in the same way. A command returns a value, which a front end renders.

A name is imported when it is first used, because imports take most of a command's run time.
"""

from __future__ import annotations

import importlib
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from clussvc import api
    from clussvc.api.engine.cluster import Failed
    from clussvc.api.engine.jobs import run_job
    from clussvc.api.support.arguments import assigned
    from clussvc.model.user_input import units
    from clussvc.plugin.commands import kinds
    from clussvc.plugin.commands.actions import Action, console_actions
    from clussvc.plugin.commands.cards import Card, Cell, group_cards, resource_cards
    from clussvc.plugin.commands.declaration import argument, change, flag, option, query, together
    from clussvc.plugin.commands.operations import perform
    from clussvc.plugin.commands.output.layout import facts, table
    from clussvc.plugin.commands.output.screen import Screen, printable
    from clussvc.plugin.commands.session import Session, UsageError
    from clussvc.plugin.commands.templates import find_template
    from clussvc.plugin.replica_admin.commands.engine import declare_replica_commands, declare_unsupported

__all__ = [
    "Action",
    "Card",
    "Cell",
    "Failed",
    "Screen",
    "Session",
    "UsageError",
    "api",
    "argument",
    "assigned",
    "change",
    "console_actions",
    "declare_replica_commands",
    "declare_unsupported",
    "facts",
    "find_template",
    "flag",
    "group_cards",
    "kinds",
    "option",
    "perform",
    "printable",
    "query",
    "resource_cards",
    "run_job",
    "table",
    "together",
    "units",
]

_NAMES_BY_MODULE: Final = {
    "clussvc": ("api",),
    "clussvc.api.engine.cluster": ("Failed",),
    "clussvc.api.engine.jobs": ("run_job",),
    "clussvc.api.support.arguments": ("assigned",),
    "clussvc.model.user_input": ("units",),
    "clussvc.plugin.commands.actions": ("Action", "console_actions"),
    "clussvc.plugin.commands.cards": ("Card", "Cell", "group_cards", "resource_cards"),
    "clussvc.plugin.commands.declaration": ("argument", "change", "flag", "option", "query", "together"),
    "clussvc.plugin.commands.operations": ("perform",),
    "clussvc.plugin.commands.output.layout": ("facts", "table"),
    "clussvc.plugin.commands.output.screen": ("Screen", "printable"),
    "clussvc.plugin.commands.session": ("Session", "UsageError"),
    "clussvc.plugin.commands.templates": ("find_template",),
    "clussvc.plugin.replica_admin.commands.engine": ("declare_replica_commands", "declare_unsupported"),
}

if not TYPE_CHECKING:

    def __getattr__(name: str) -> object:
        if name == "kinds":
            return importlib.import_module(f"{__name__}.kinds")
        for module, names in _NAMES_BY_MODULE.items():
            if name in names:
                return getattr(__import__(module, fromlist=[name]), name)
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")

    def __dir__() -> list[str]:
        return sorted({*globals(), *__all__})
